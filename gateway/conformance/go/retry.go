package main

import (
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"
)

const (
	attemptsMax    = 30
	attemptTimeout = 15 * time.Second
	defaultDelay   = 250 * time.Millisecond
)

// Retry sends each attempt to the next node, and repeats a request unchanged until it has a definite answer.
type Retry struct {
	nodes     []string
	turn      atomic.Uint64
	transport http.RoundTripper
}

// NewRetry takes the nodes as "host:port". One address of a load balancer works too. With a nil
// tlsConfig, the system's certificate authorities are trusted.
func NewRetry(nodes []string, tlsConfig *tls.Config) *Retry {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.DialContext = (&net.Dialer{Timeout: time.Second}).DialContext
	transport.ResponseHeaderTimeout = attemptTimeout
	if tlsConfig != nil {
		transport.TLSClientConfig = tlsConfig
	}
	return &Retry{nodes: nodes, transport: transport}
}

func (retry *Retry) RoundTrip(request *http.Request) (*http.Response, error) {
	for attempt := 1; ; attempt++ {
		response, err := retry.sendToNextNode(request)
		if attempt == attemptsMax || !shouldRetry(request, response, err) {
			return response, err
		}

		delay := defaultDelay
		if response != nil {
			if seconds, err := strconv.Atoi(response.Header.Get("Retry-After")); err == nil {
				delay = time.Duration(seconds) * time.Second
			}
			response.Body.Close()
		}

		select {
		case <-time.After(delay):
		case <-request.Context().Done():
			return nil, request.Context().Err()
		}
	}
}

func (retry *Retry) sendToNextNode(request *http.Request) (*http.Response, error) {
	attempt := request.Clone(request.Context())
	attempt.URL.Host = retry.nodes[retry.turn.Add(1)%uint64(len(retry.nodes))]
	attempt.Host = attempt.URL.Host

	if request.GetBody != nil {
		body, err := request.GetBody()
		if err != nil {
			return nil, err
		}
		attempt.Body = body
	}
	return retry.transport.RoundTrip(attempt)
}

// shouldRetry takes a nil response for a request that got none.
func shouldRetry(request *http.Request, response *http.Response, err error) bool {
	isStream := request.Body != nil && request.GetBody == nil
	if isStream {
		return false
	}

	// Nothing was sent, so another node can take any request.
	var networkError *net.OpError
	if errors.As(err, &networkError) && networkError.Op == "dial" {
		return true
	}

	// Without a key, a POST whose outcome is unknown could take effect twice.
	canRepeat := request.Method != http.MethodPost || request.Header.Get("Idempotency-Key") != ""
	if response == nil {
		return canRepeat
	}

	switch response.StatusCode {
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		return true
	case http.StatusInternalServerError, http.StatusBadGateway, http.StatusGatewayTimeout:
		return canRepeat
	default:
		return false
	}
}
