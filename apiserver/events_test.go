package apiserver

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth"
	"github.com/drover-io/drover/state"
)

// summarizeLine returns a short description of an event line.
func summarizeLine(l api.EventLine) string {
	if l.Gap != nil {
		return fmt.Sprintf("gap to %d", l.Gap.To)
	}
	words := []string{fmt.Sprint(l.Index)}
	for _, e := range l.Events {
		words = append(words, e.Type+":"+e.Key)
	}
	return strings.Join(words, " ")
}

func TestEventsAreStreamed(t *testing.T) {
	for _, at := range []string{"s1", "s2", "c1"} {
		t.Run(at, func(t *testing.T) {
			runCluster(t, func(t *testing.T, h *testCluster) {
				h.must(state.RegisterNode{Node: testNode("n1")})
				s, err := h.client(at).Events(t.Context(),
					api.EventsRequest{Topics: []string{"Job:web", "Node"}, Follow: true})
				if err != nil {
					t.Fatal(err)
				}
				defer func() { _ = s.Close() }()
				from := h.agents["s1"].store.Snapshot().Index()
				var got []string
				var wg sync.WaitGroup
				wg.Go(func() {
					for len(got) < 4 {
						l, err := s.Next()
						if err != nil {
							t.Error(err)
							return
						}
						got = append(got, summarizeLine(l))
					}
				})
				h.advance(time.Minute) // heartbeats
				h.must(state.RegisterJob{Job: testJob("other", 1)})
				h.must(state.RegisterJob{Job: testJob("web", 1)})
				h.advance(time.Minute)
				h.must(state.RegisterJob{Job: testJob("web", 1)}) // an identical registration changes nothing
				h.must(state.SetEligibility{NodeID: "n1", Eligibility: state.NodeIneligible})
				elsewhere := testJob("web", 1)
				elsewhere.Namespace = "elsewhere"
				h.must(state.RegisterJob{Job: elsewhere})
				h.must(state.StopJob{Namespace: "default", JobID: "web", Purge: true})
				h.must(state.RegisterNode{Node: testNode("n2")})
				wg.Wait()
				want := []string{
					fmt.Sprint(from+2, " JobRegistered:web"), fmt.Sprint(from+4, " NodeEligibility:n1"),
					fmt.Sprint(from+6, " JobRemoved:web"), fmt.Sprint(from+7, " NodeRegistration:n2"),
				}
				if diff := cmp.Diff(want, got); diff != "" {
					t.Errorf("events:\n%s", diff)
				}
			})
		})
	}
}

// TestEventsResumeAtAnotherServer checks that a stream resumed on another server yields the same events as an
// uninterrupted one.
func TestEventsResumeAtAnotherServer(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		for i := range 40 {
			h.must(state.RegisterJob{Job: testJob(fmt.Sprint("job-", i%7), i+1)})
			if i%5 == 0 {
				h.place(fmt.Sprint("placed-", i), "n1")
			}
		}
		read := func(at string, from uint64, atMost int) (lines []string, next uint64) {
			s, err := h.client(at).Events(t.Context(), api.EventsRequest{Index: from})
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = s.Close() }()
			for next = from; len(lines) < atMost; {
				l, err := s.Next()
				if errors.Is(err, io.EOF) {
					break
				}
				if err != nil {
					t.Fatal(err)
				}
				if l.Index < next {
					t.Fatalf("index %d after %d", l.Index, next-1)
				}
				lines, next = append(lines, summarizeLine(l)), l.Index+1
			}
			return lines, next
		}
		whole, _ := read("s1", 1, 1000)
		if len(whole) < 40 || strings.HasPrefix(whole[0], "gap") {
			t.Fatalf("%d lines, the first %s", len(whole), whole[0])
		}
		var pieces []string
		for from, at := uint64(1), 0; ; at++ {
			lines, next := read([]string{"s2", "c1", "s3", "s1"}[at%4], from, 7)
			if len(lines) == 0 {
				break
			}
			pieces, from = append(pieces, lines...), next
		}
		if diff := cmp.Diff(whole, pieces); diff != "" {
			t.Errorf("resumed stream differs:\n%s", diff)
		}
	})
}

func TestEventsGapAfterARestore(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.must(state.RegisterJob{Job: testJob("web", 1)})
		var saved bytes.Buffer
		if err := h.agents["s2"].store.Snapshot().Save(&saved); err != nil {
			t.Fatal(err)
		}
		s, err := h.client("s2").Events(t.Context(), api.EventsRequest{Follow: true})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = s.Close() }()
		synctest.Wait()
		if err := h.agents["s2"].store.Restore(&saved); err != nil {
			t.Fatal(err)
		}
		l, err := s.Next()
		if err != nil || l.Gap == nil || !strings.Contains(l.Gap.Reason, "restored from a snapshot") {
			t.Fatalf("after a restore: %+v, %v, want a gap", l, err)
		}
		h.mu.Lock()
		h.index++ // the index of the restore
		h.mu.Unlock()
		h.must(state.RegisterJob{Job: testJob("web", 2)})
		if l, err = s.Next(); err != nil || len(l.Events) != 1 {
			t.Errorf("after the gap: %+v, %v", l, err)
		}
	})
}

func TestSlowReaderOfEventsIsCutOff(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		c := h.client("s1")
		s, err := c.Events(t.Context(), api.EventsRequest{Follow: true, Topics: []string{"Node"}})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = s.Close() }()
		synctest.Wait()
		n := testNode("n1")
		for i := range 11_000 { // more than are retained, while the client is not reading
			next := *n
			next.Attributes = map[string]string{"n": fmt.Sprint(i)}
			h.must(state.RegisterNode{Node: &next})
		}
		last := uint64(0)
		for {
			l, err := s.Next()
			if err != nil {
				e := wantCode(t, err, api.CodeTooSlow)
				if !strings.Contains(e.Message, fmt.Sprint("from index ", last+1)) &&
					!strings.Contains(e.Next, "resume after index") {
					t.Errorf("after %d: %q", last, e)
				}
				break
			}
			if l.Gap != nil || last > 0 && l.Index != last+1 {
				t.Fatalf("index %d after %d: events are missing without a gap or an error", l.Index, last)
			}
			last = l.Index
		}
		if last == 0 {
			t.Error("no events were read before the disconnect")
		}
		if _, err := s.Next(); !errors.Is(err, io.EOF) {
			t.Errorf("after the error line: %v, want EOF", err)
		}
	})
}

func TestEventHeartbeatsAndShutdown(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		tr := &http.Transport{DialContext: func(ctx context.Context, _, addr string) (net.Conn,
			error) {
			return h.net.Dial(ctx, addr)
		}}
		defer tr.CloseIdleConnections()
		req, err := http.NewRequestWithContext(t.Context(), "GET", "http://s2:4646/v1/event/stream", nil)
		if err != nil {
			t.Fatal(err)
		}
		res, err := tr.RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = res.Body.Close() }()
		start := time.Now()
		lines := bufio.NewScanner(res.Body)
		for range 3 {
			if !lines.Scan() || lines.Text() != "{}" {
				t.Fatalf("got %q, want a heartbeat", lines.Text())
			}
		}
		if took := time.Since(start); took != 30*time.Second {
			t.Errorf("three heartbeats in %s, want 30s", took)
		}
		go h.agents["s2"].stop()
		if !lines.Scan() || !strings.Contains(lines.Text(), `"Code":"unavailable"`) {
			t.Errorf("last line of a stopping server is %q, want the reason", lines.Text())
		}
	})
}

func TestEventTopics(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		a := h.place("web", "n1")
		for query, want := range map[string]int{
			"": 6, "topic=*": 6, "topic=*:*": 6, "topic=Job": 1, "topic=Job:web": 1, "topic=Job:we": 0,
			"topic=*:web":          2,
			"topic=Allocation:web": 1, "topic=Allocation:" + a.ID: 1, "topic=Allocation:n1": 1, "topic=Node:name-n1": 1,
			"topic=Job&topic=Node": 2, "namespace=elsewhere": 4, "namespace=*": 6, "topic=Cluster": 3,
		} {
			res, data := h.raw("s1:4646", "GET", "/v1/event/stream?follow=false&"+query, nil, nil)
			if got := bytes.Count(data, []byte(`"Topic"`)); res.StatusCode != http.StatusOK || got != want {
				t.Errorf("%q: %d events, want %d", query, got, want)
			}
		}
		for query, hint := range map[string]string{
			"topic=Jobs": "did you mean Job?", "topic=xyzzy": "valid topics are", "index=x": "", "follow=perhaps": "",
			strings.Repeat("topic=Job&", maxTopics+1): "",
		} {
			res, data := h.raw("s1:4646", "GET", "/v1/event/stream?"+query, nil, nil)
			if e := expectError(t, res, data, api.CodeInvalid); !strings.Contains(e.Next, hint) {
				t.Errorf("%q: next is %q, want %q", query, e.Next, hint)
			}
		}
		deployer := &state.ACLToken{Policies: []string{"deployer"}}
		readers := new(auth.RightsCache).Of(h.agents["s1"].store.Snapshot(), deployer)
		f, err := newEventFilter(grant{Rights: readers}, "default", nil)
		if err != nil || f.matches(&state.Event{Topic: state.TopicCluster}) ||
			!f.matches(&state.Event{Topic: state.TopicJob, Namespace: "default"}) {
			t.Errorf("a caller without access to cluster events: %v", err)
		}
		_, err = newEventFilter(grant{Rights: &auth.Rights{}}, "default", []string{"Node"})
		wantCode(t, err, api.CodeForbidden)
	})
}

// TestEventsAreMerged checks that a client that only needs to know what changed gets one line per second, regardless of
// load.
func TestEventsAreMerged(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		s, err := h.client("s1").Events(t.Context(), api.EventsRequest{Namespace: "*", Follow: true,
			Every: time.Second, NoPayload: true})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = s.Close() }()
		h.must(state.RegisterJob{Job: testJob("first", 1)})
		first, err := s.Next()
		if err != nil || summarizeLine(first) != fmt.Sprint(first.Index, " JobRegistered:first") ||
			first.Events[0].Payload.Job != nil {
			t.Errorf("want the first change immediately and without its payload: %+v, %v", first, err)
		}
		for range 5 {
			h.must(state.RegisterJob{Job: testJob("web", 1)})
			h.must(state.StopJob{Namespace: "default", JobID: "web", Purge: true})
		}
		start := time.Now()
		if l, err := s.Next(); err != nil || summarizeLine(l) != fmt.Sprint(l.Index, " JobRemoved:web") {
			t.Errorf("ten changes of one row: %+v, %v", l, err)
		}
		if took := time.Since(start); took != time.Second {
			t.Errorf("the next line came after %s", took)
		}
		for i := range maxMerged + 1 {
			h.must(state.RegisterJob{Job: testJob(fmt.Sprint("job", i), 1)})
		}
		if l, err := s.Next(); err != nil || summarizeLine(l) != fmt.Sprint(l.Index, " :*") {
			t.Errorf("changes of very many rows: %+v, %v", l, err)
		}
	})
}
