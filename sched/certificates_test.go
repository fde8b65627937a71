package sched

import (
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// TestCertificateLifecycle checks that a certificate is ordered immediately, retried with backoff, renewed after two
// thirds of its lifetime, and kept until it expires once no route needs it.
func TestCertificateLifecycle(t *testing.T) {
	const day, host = 24 * time.Hour, "shop.test"
	w := newWorld(t, Options{})
	table := &state.NetTable{Services: []state.NetService{{Namespace: "default", Name: "web", Routes: []state.Route{
		{Rule: "Host(`Shop.test`)", Certificate: state.TLSAuto}, {Rule: "Host(`plain.test`)"},
		{Rule: "Host(`tag.test`) || Host(`*.tag.test`) || Host(`192.0.2.1`)", Certificate: state.TLSResolver},
	}}}}
	if cmd, _ := CertificateWishes(w.snap(), table, true, 0); len(cmd.Wishes) != 2 || cmd.Wishes[1].Host != "tag.test" {
		t.Errorf("with Traefik's tags: %+v", cmd)
	}
	term := w.snap().LeadTerm()
	due := func(at time.Duration, directory string, want ...string) {
		t.Helper()
		cmd, _ := CertificateWishes(w.snap(), table, false, int64(at))
		cmd.Term = term
		w.must(cmd)
		if again, _ := CertificateWishes(w.snap(), table, false, int64(at)); len(again.Wishes) > 0 ||
			len(again.Forget) > 0 {
			t.Errorf("at %s: the command is not idempotent: %+v", at, again)
		}
		if got := DueCertificates(w.snap(), directory, int64(at)); !slices.Equal(got, want) {
			t.Errorf("due at %s: %q, want %q", at, got, want)
		}
	}
	due(0, "ca", host)
	for _, seconds := range []time.Duration{15, 60, 240, 960, 3840, 15360, 21600, 21600} {
		w.must(state.NoteOrder{Term: term, Host: host, Problem: "no"})
		due(seconds*time.Second-1, "ca")
		due(seconds*time.Second, "ca", host)
	}
	w.must(state.NoteOrder{Term: term, Host: host, Issued: &state.IssuedCertificate{
		Directory: "ca", NotAfter: int64(90 * day), Key: state.SealedKey{DataKey: "k"}}})
	due(day, "ca", host) // its key belongs to another cluster
	w.must(state.TurnDataKey{ID: "k", Key: make([]byte, 32)})
	due(59*day, "ca")
	due(day, "another", host)
	due(60*day, "ca", host)

	w.must(state.NoteOrder{Term: term, Host: host, Problem: "no", Date: int64(60 * day)})
	got := Overview(w.snap(), state.ClusterHealth{Leader: "a"}, func(string) bool { return true }, 0).Problems
	if len(got) != 1 || got[0].What != "certificate cannot be renewed and expires on 1970-04-01" {
		t.Errorf("%+v", got)
	}
	table.Services = nil
	due(89*day, "ca")
	if w.snap().Certificate(host) == nil {
		t.Error("a valid certificate was removed")
	}
	due(91*day, "ca")
	if w.snap().Certificate(host) != nil {
		t.Error("an expired certificate was kept")
	}
}
