-- KEYS: what was answered to the key, what the buyer has, what is free, the hold, the holds by their ends.
-- ARGV: the hold's id, the buyer, how many units.
local before = redis.call('GET', KEYS[1])
if before then
    return before
end
local quantity = tonumber(ARGV[3])
if tonumber(redis.call('GET', KEYS[2]) or '0') + quantity > 1 then
    return 'limit_reached'
end
if tonumber(redis.call('GET', KEYS[3])) < quantity then
    return 'sold_out'
end
local ends = tonumber(redis.call('TIME')[1]) + 600
redis.call('DECRBY', KEYS[3], quantity)
redis.call('INCRBY', KEYS[2], quantity)
redis.call('HSET', KEYS[4], 'buyer', ARGV[2], 'quantity', quantity, 'ends', ends)
redis.call('ZADD', KEYS[5], ends, ARGV[1])
redis.call('SET', KEYS[1], ARGV[1], 'EX', 86400)
return ARGV[1]
