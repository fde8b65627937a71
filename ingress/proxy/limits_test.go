package proxy

import (
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/drover-io/drover/internal/testing/waitfor"
)

func TestIPStrategy(t *testing.T) {
	for _, c := range []struct {
		option, forwarded string
		status            int
	}{
		{"depth=1", "192.0.2.1, 10.0.0.1", 200},
		{"depth=1", "10.0.0.1, 192.0.2.1", 404},
		{"depth=2", "192.0.2.9, 10.0.0.1, 192.0.2.1", 200},
		{"depth=2", "10.0.0.1", 404},
		{"excludedips=192.0.2.0/24", "10.0.0.1, 192.0.2.1, 192.0.2.2", 200},
		{"excludedips=192.0.2.0/24", "10.0.0.1, junk, 192.0.2.2", 404},
		{"excludedips=10.0.0.1", "10.0.0.1", 404},
	} {
		s := newSite(t, withOptions(t, "ipwhitelist.sourcerange=10.0.0.0/8", "ipwhitelist.rejectstatuscode=404",
			"ipwhitelist.ipstrategy."+c.option))
		s.serveWith(respondWith(""))
		s.expect(404, "", "GET", "http:///", "", "X-Forwarded-For: "+c.forwarded) // not from a trusted proxy
		s.proxy.Trust([]netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")})
		s.expect(c.status, "", "GET", "http:///", "", "X-Forwarded-For: "+c.forwarded)
	}
}

func TestRateLimitByHeader(t *testing.T) {
	s := newSite(t, withOptions(t, "ratelimit.average=1", "ratelimit.period=1h",
		"ratelimit.sourcecriterion.requestheadername=x-team"))
	s.serveWith(respondWith(""))
	s.expect(200, "", "GET", "http:///", "", "X-Team: a")
	s.expect(200, "", "GET", "http:///", "", "X-Team: b")
	s.expect(429, "", "GET", "http:///", "", "X-Team: a")
}

func TestInFlight(t *testing.T) {
	s := newSite(t, withOptions(t, "inflightreq.amount=1"))
	s.serveWith(func(_ http.ResponseWriter, req *http.Request) {
		if req.URL.Path == "/outer" {
			s.expect(429, "in progress", "GET", "http:///", "")
			s.expect(200, "", "GET", "http:///", "", "Host: other.example.com")
		}
	})
	s.expect(200, "", "GET", "http:///outer", "")
	s.expect(200, "", "GET", "http:///outer", "")
}

func TestRetry(t *testing.T) {
	s := newSite(t, withOptions(t, "retry.attempts=20", "retry.initialinterval=200ms"))
	calls := 0
	up := s.endpoint("up", func(w http.ResponseWriter, req *http.Request) {
		calls++
		w.WriteHeader(http.StatusBadGateway)
		_, _ = io.Copy(w, req.Body)
	})
	s.setEndpoints(s.closedEndpoint("down"))
	down := &s.proxy.table.Load().services[s.table.Services[0].Key()].routes[0].backends.Load().stable.all[0]
	var client sync.WaitGroup
	defer client.Wait()
	client.Go(func() { s.expect(502, "the body", "POST", "http:///", "the body") })
	waitfor.Until(t, "the first attempt has failed", func() bool { return down.cooldownUntil.Load() != nil })
	s.setEndpoints(up)

	client.Wait()
	if calls != 1 {
		t.Errorf("the backend received the request %d times", calls)
	}
}

func TestStripPrefixRegexAndAllowedHosts(t *testing.T) {
	s := newSite(t, withOptions(t, "stripprefixregex.regex=/v[0-9]+", "headers.allowedhosts=shop.example.com"))
	s.serveWith(func(w http.ResponseWriter, req *http.Request) {
		fmt.Fprint(w, req.Header.Get("X-Forwarded-Prefix"), " ", req.RequestURI)
	})
	s.expect(200, "/v12 /a", "GET", "http:///v12/a", "")
	s.expect(200, " /a/v12", "GET", "http:///a/v12", "")
	s.expect(500, "does not allow this host", "GET", "http:///", "", "Host: other.example.com")
}

func TestBuffering(t *testing.T) {
	const limit = 100_000
	s := newSite(t, withOptions(t, "buffering.maxrequestbodybytes=100000", "buffering.memrequestbodybytes=40000",
		"buffering.maxresponsebodybytes=100000", "buffering.memresponsebodybytes=40000"))
	s.serveWith(func(w http.ResponseWriter, req *http.Request) {
		body, err := io.ReadAll(req.Body)
		if size, _ := strconv.Atoi(req.URL.Query().Get("size")); size > 0 {
			if req.URL.Query().Has("known") {
				w.Header().Set("Content-Length", strconv.Itoa(size))
			}
			_, _ = io.WriteString(w, strings.Repeat("x", size))
		} else if err == nil {
			w.Header().Set("X-Length", fmt.Sprint(req.ContentLength))
			_, _ = w.Write(body)
		}
	})
	chunked := func(body string, wantStatus int, wantLength string) {
		t.Helper()
		resp, err := s.client.Post("http://"+s.http, "", io.MultiReader(strings.NewReader(body)))
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		got, _ := io.ReadAll(resp.Body)
		if resp.StatusCode != wantStatus || resp.Header.Get("X-Length") != wantLength ||
			wantStatus == 200 && string(got) != body {
			t.Errorf("%d bytes: got %d with %d bytes, %v", len(body), resp.StatusCode, len(got), resp.Header)
		}
	}
	full := strings.Repeat("0123456789", limit/10)
	chunked(full, 200, "100000")
	chunked(full+"!", 413, "")
	s.expect(413, "larger than 100000", "POST", "http:///", full+"!")
	s.expect(500, "larger than the route allows", "GET", "http:///?size=100001", "")
	s.expect(500, "larger than the route allows", "GET", "http:///?size=100001&known", "")
	s.expect(200, strings.Repeat("x", limit), "GET", "http:///?size=100000&known", "")

	// Without space, bodies are streamed.
	waitfor.Until(t, "the last handler has released its space", func() bool {
		return s.proxy.spools.disk.take("default", maxSpoolDisk/spoolShares, maxSpoolDisk)
	})
	chunked(full, 200, "-1")
	if !s.proxy.spools.disk.take("other", 1<<20, maxSpoolDisk) {
		t.Error("each namespace must have its own share")
	}
}

func TestSpoolReleasesItsQuota(t *testing.T) {
	s := &spool{quotas: &spoolQuotas{}, namespace: "a", maxMemory: 2, maxDisk: 4}
	for _, part := range []string{"ab", "cd", "toolong", "ef"} {
		_, _ = s.Write([]byte(part))
	}
	if got, _ := io.ReadAll(s.reader()); string(got) != "abcdef" || s.quotas.disk.total != 4 {
		t.Errorf("got %q with %d bytes on disk", got, s.quotas.disk.total)
	}
	s.Close()
	if s.quotas.disk.total != 0 || s.quotas.memory.total != 0 {
		t.Error("the quota is still in use")
	}
}
