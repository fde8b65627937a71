package gateway

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/drover-io/drover/ingress/proxy"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/state"
)

// threeRegions returns an ingress that fails over to us and then to ap, and has an open tunnel to us.
func threeRegions(t *testing.T) (url string, eu, us, ap *region) {
	eu, us, ap = newRegion(t, "eu"), newRegion(t, "us"), newRegion(t, "ap")
	eu.failOverTo(us, ap)
	for _, r := range []*region{us, ap} {
		r.serve([]state.Route{webRoute()}, webEndpoint(t, r.name, ""))
	}

	url = "http://" + eu.startIngress(webRoute())
	fetch(t, url, "", "us")
	return url, eu, us, ap
}

// scaleToZero lets the traffic of eu wake the service.
func (r *region) scaleToZero() {
	r.change(func(n *state.NetRegions, s *state.NetService) {
		n.Exports = slices.Clone(n.Exports)
		n.Exports[0].Wakers, s.OnDemand = []string{"eu"}, true
	})
}

func (r *region) awaitHeld() {
	r.t.Helper()
	waitfor.Until(r.t, "the service is awaited in "+r.name, func() bool {
		waiting, _ := r.proxy.Waiting()
		return len(waiting) == 1
	})
}

func TestUnreachableServiceIsNotAwaited(t *testing.T) {
	t.Parallel()
	url, eu, us, ap := threeRegions(t)
	us.scaleToZero()
	us.setEndpoints(refusingPort(t))

	var held sync.WaitGroup
	held.Go(func() { fetch(t, url, "held", "ap HTTP/1.1 / http held") })
	us.awaitHeld()
	us.cutOff()
	held.Wait()

	ap.setEndpoints(endpoint(t, echo("ap")))
	eu.reach("ap")
}

func TestFailedWakeGoesToNextRegion(t *testing.T) {
	t.Parallel()
	url, _, us, ap := threeRegions(t)
	for _, r := range []*region{us, ap} {
		r.scaleToZero()
		r.setEndpoints()
	}

	var held sync.WaitGroup
	defer held.Wait()
	held.Go(func() { fetch(t, url, "held", "ap HTTP/1.1 / http held") })
	us.awaitHeld()
	us.proxy.Refuse([]proxy.Refusal{{Service: shop().Key(), Reason: "it cannot be scheduled"}})
	ap.awaitHeld()
	ap.setEndpoints(webServer(t, "ap", ""))
}

func TestUploadGoesToNextRegion(t *testing.T) {
	t.Parallel()
	body := strings.Repeat("0123456789", 100_000)
	for name, length := range map[string]int{"with a length": len(body), "chunked": -1} {
		url, _, us, _ := threeRegions(t)
		us.setEndpoints(refusingPort(t))

		req := must(http.NewRequest(http.MethodPost, url, strings.NewReader(body)))
		req.ContentLength = int64(length)
		resp := must((&http.Transport{DisableKeepAlives: true}).RoundTrip(req))
		if got, err := io.ReadAll(resp.Body); string(got) != "ap HTTP/1.1 / http "+body {
			t.Errorf("%s: got %.80q, %v", name, got, err)
		}
		_ = resp.Body.Close()
	}
}

// TestCallGoesToNextRegion has a client that waits for a reply before it sends more.
func TestCallGoesToNextRegion(t *testing.T) {
	t.Parallel()
	url, _, us, ap := threeRegions(t)
	us.setEndpoints(refusingPort(t))
	ap.setEndpoints(handlerServer(t, func(w http.ResponseWriter, req *http.Request) {
		_, _ = io.CopyN(w, req.Body, int64(len("first")))
		echoStream(w, req)
	}))

	body, upload := io.Pipe()
	go func() { _, _ = io.WriteString(upload, "first") }() // ends when post closes the body, at the latest
	resp := post(t, url, "application/grpc", true, body)
	expect(t, resp.Body, "first")

	must(io.WriteString(upload, "second"))
	_ = upload.Close()
	expect(t, resp.Body, "second")
}
