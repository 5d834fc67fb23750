import java.io.IOException;
import java.io.InterruptedIOException;
import java.net.ConnectException;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import okhttp3.HttpUrl;
import okhttp3.Interceptor;
import okhttp3.Request;
import okhttp3.Response;

/** Sends each attempt to the next node, and repeats a request unchanged until it has a definite answer. */
final class Retry implements Interceptor {
    private static final int ATTEMPTS_MAX = 30;
    private static final long DEFAULT_DELAY_MS = 250;

    private final List<HttpUrl> nodes;
    private final AtomicInteger turn = new AtomicInteger();

    /** One URL of a load balancer works too. */
    Retry(List<String> urls) {
        nodes = urls.stream().map(HttpUrl::get).toList();
    }

    @Override
    public Response intercept(Chain chain) throws IOException {
        Request request = chain.request();
        // Without a key, a POST whose outcome is unknown could take effect twice.
        boolean canRepeat = !request.method().equals("POST") || request.header("Idempotency-Key") != null;

        for (int attempt = 1; ; attempt++) {
            boolean isLast = attempt == ATTEMPTS_MAX;
            long delayMs = DEFAULT_DELAY_MS;

            try {
                Response response = chain.proceed(toNextNode(request));
                if (isLast || !shouldRetry(response.code(), canRepeat)) {
                    return response;
                }
                delayMs = delayMs(response);
                response.close();
            } catch (IOException error) {
                boolean mayHaveArrived = !(error instanceof ConnectException);
                if (isLast || (mayHaveArrived && !canRepeat) || chain.call().isCanceled()) {
                    throw error;
                }
            }

            pause(delayMs);
        }
    }

    private Request toNextNode(Request request) {
        HttpUrl node = nodes.get(Math.floorMod(turn.incrementAndGet(), nodes.size()));
        HttpUrl url = request.url().newBuilder().scheme(node.scheme()).host(node.host()).port(node.port()).build();
        return request.newBuilder().url(url).build();
    }

    private static boolean shouldRetry(int status, boolean canRepeat) {
        return switch (status) {
            case 429, 503 -> true;
            case 500, 502, 504 -> canRepeat;
            default -> false;
        };
    }

    private static long delayMs(Response response) {
        String seconds = response.header("Retry-After", "");
        return seconds.matches("\\d{1,9}") ? 1000 * Long.parseLong(seconds) : DEFAULT_DELAY_MS;
    }

    private static void pause(long delayMs) throws InterruptedIOException {
        try {
            Thread.sleep(delayMs);
        } catch (InterruptedException error) {
            Thread.currentThread().interrupt();
            throw new InterruptedIOException("interrupted before a retry");
        }
    }
}
