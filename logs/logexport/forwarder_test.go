package logexport

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

func TestFailureKeepsLinesAndSecrets(t *testing.T) {
	failures := map[string]responder{
		"web page":   always(200, "<html>", "Content-Type", "text/html"),
		"empty page": always(200, "", "Content-Type", ""),
		"other API":  always(200, `{"ok":true}`, "Content-Type", "application/json"),
		"redirect":   always(307, "", "Location", "http://other.test/"),
	}
	for _, status := range []int{400, 401, 403, 404, 413, 415, 429, 500, 502, 503, 504} {
		failures[fmt.Sprint(status)] = always(status, "wrong token "+token)
	}

	for name, respond := range failures {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, h *harness) {
				h.output["a"], h.respond = "one\n\xff\n\n", respond
				h.expect(true)
				if shown := fmt.Sprint(h.conditions.List(), &h.agentLog); strings.Contains(shown, token) {
					t.Errorf("the token is in %s", shown)
				}

				h.respond = nil
				h.expect(false, "one", "\uFFFD", "")
			})
		})
	}
}

func TestReceiversThatOmitTheMessage(t *testing.T) {
	for _, success := range []responder{
		always(200, "", "Content-Type", ""), always(204, "", "Content-Type", ""),
		always(202, "{}", "Content-Type", "application/json; charset=utf-8"),
	} {
		run(t, func(_ *testing.T, h *harness) {
			h.respond = func(w http.ResponseWriter, lines []string) bool {
				if len(lines) == 0 {
					return always(400, "")(w, lines)
				}
				return !success(w, lines)
			}
			h.expect(false)
			h.output["a"] = "one\n"
			h.expect(false, "one")
		})
	}
}

func TestIdleNodeReportsFailureUntilForwardingEnds(t *testing.T) {
	run(t, func(_ *testing.T, h *harness) {
		h.respond = always(401, "")
		h.expect(true)
		h.version = 0
		h.expect(false)
	})
}

func TestRetryAfter(t *testing.T) {
	for _, value := range []string{"60", "Sat, 01 Jan 2000 00:01:00 GMT"} {
		run(t, func(_ *testing.T, h *harness) {
			h.output["a"], h.respond = "one\n", always(429, "", "Retry-After", value)
			h.wait(pollInterval)
			h.respond = nil
			h.expect(true)
			h.expect(false, "one")
		})
	}
}

func TestRejectedLineIsMarked(t *testing.T) {
	for _, status := range []int{400, 413, 500} {
		run(t, func(t *testing.T, h *harness) {
			h.output["a"], h.respond = "one\nbad\ntwo\n", rejecting(status)
			h.expect(false, "one", fmt.Sprintf("[drover] lines rejected with status %d: 1", status), "two")
			if h.accepted.n != 2 || h.rejected.n != 1 {
				t.Errorf("counted %v accepted and %v rejected lines", h.accepted.n, h.rejected.n)
			}
		})
	}
}

func TestRejectedBacklogTakesFewRequests(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.output["a"], h.output["b"], h.respond = strings.Repeat("bad\n", 2000), "good\n", rejecting(400)
		h.wait(time.Minute)
		if h.requests > 150 || h.rejected.n != 2000 || !slices.Contains(h.received, "good") {
			t.Errorf("%d requests, %v rejected lines, received %q", h.requests, h.rejected.n, h.received)
		}
	})
}

func TestLargeBatchIsSplit(t *testing.T) {
	run(t, func(_ *testing.T, h *harness) {
		for i := range 1000 {
			h.output["a"] += fmt.Sprintln(i)
		}
		h.respond = func(w http.ResponseWriter, lines []string) bool {
			return len(lines) > 100 && always(413, "")(w, lines)
		}
		h.expect(false, strings.Fields(h.output["a"])...)
	})
}

func TestPartialSuccessIsNotRepeated(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.respond = always(200, "\x0a\x02\x08\x01") // one rejected record
		h.output["a"] = "one\ntwo\n"
		h.expect(false)
		h.output["a"] += "three\n"
		h.expect(true)
		h.expect(false)
		if h.requests != 2 || h.accepted.n != 1 || h.rejected.n != 2 {
			t.Errorf("%d requests, %v accepted and %v rejected lines", h.requests, h.accepted.n, h.rejected.n)
		}
	})
}

func TestGapsAreMarkedAfterARestart(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		const gap = "[drover] 4 bytes were deleted before they could be forwarded"
		h.output["a"] = "one\n"
		h.expect(false, "one")
		h.output["a"], h.trimmed = "one\ntwo\nsix\n", 8
		h.expect(false, "one", gap, "six")

		h.output["a"], h.respond = "one\ntwo\nsix\nten\n", always(503, "")
		h.unlocked(func() { h.f.Drain(t.Context(), "a") })
		h.stop()
		clear(h.output)
		h.respond = nil
		h.start()
		h.expect(false, "one", gap, "six", gap)

		h.stop()
		if h.lost.n != 8 || len(h.f.tasks) > 0 {
			t.Errorf("counted %v lost bytes, and kept %d cursors", h.lost.n, len(h.f.tasks))
		}
	})
}

func TestNoisyTasksDoNotDelayOthers(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		const tasks = 200
		for i := range tasks {
			h.output[fmt.Sprint(i)] = strings.Repeat(fmt.Sprintf("%1000d\n", i), 100)
		}
		h.wait(pollInterval + backlogInterval)

		served := len(slices.Compact(slices.Sorted(slices.Values(h.received))))
		if h.requests != 2 || served != tasks || len(h.received)*1000 > 2*maxBatchBytes {
			t.Errorf("%d requests had %d lines of %d tasks", h.requests, len(h.received), served)
		}
	})
}

func TestDistinctTime(t *testing.T) {
	for _, c := range [][3]int64{{5, 9, 9}, {5, 5, 6}, {6, 5, 7}, {9e9, 5, 5}} {
		if got := distinctTime(c[0], c[1]); got != c[2] {
			t.Errorf("%d after %d: got %d, want %d", c[1], c[0], got, c[2])
		}
	}
}

func TestResolve(t *testing.T) {
	table := &state.NetTable{
		Range: netip.MustParsePrefix(state.DefaultPodRange),
		Nodes: []state.NetNode{{Number: 1, HostIP: netip.MustParseAddr("192.0.2.1")}},
		Services: []state.NetService{{Namespace: "ops", Name: "otel", Endpoints: []state.Endpoint{
			{Node: 1, Slot: 3, Listen: 4318, Port: 4318}, {Node: 1, Listen: 80, Port: 20001},
		}}},
	}
	for addr, want := range map[string]string{
		"otel.ops.drover.internal:4318": "10.64.2.3:4318",
		"otel.ops.drover.internal.:80":  "192.0.2.1:20001",
		"otel.ops.drover.internal:81":   "",
		"otel.drover.internal:80":       "",
		"otel.ops:80":                   "otel.ops:80",
	} {
		if got, err := resolve(table, addr); got != want || (err != nil) != (want == "") {
			t.Errorf("%s: got %q, %v, want %q", addr, got, err, want)
		}
	}
}

func FuzzResponse(f *testing.F) {
	f.Add(mediaProtobuf, "4294967295", []byte("\x0a\x02\x08\x01"))
	f.Add("application/json", "Sat, 01 Jan 2000 00:01:00 GMT", []byte(`{"partialSuccess":{}}`))
	f.Fuzz(func(t *testing.T, media, retryAfter string, body []byte) {
		r := response{header: http.Header{"Content-Type": {media}, "Retry-After": {retryAfter}}, body: body}
		_, _ = r.decode() // it must not panic
		if wait := r.retryAfter(time.Unix(1e9, 0)); wait < 0 || wait > maxRetryAfter {
			t.Errorf("waits for %s", wait)
		}
	})
}
