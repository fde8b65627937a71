package acme

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

const day = 24 * time.Hour

func onDay(n int) time.Time { return time.Date(2030, 1, 1+n, 0, 0, 0, 0, time.UTC) }

// certificate returns one that is valid from day 0 to day 90.
func certificate() *state.Certificate {
	from, to := onDay(0).UnixNano(), onDay(90).UnixNano()
	return &state.Certificate{CertificateWish: state.CertificateWish{Host: "a.test"}, API: true, Tried: from,
		Issued: &state.IssuedCertificate{Serial: "1", Directory: "ca", NotBefore: from, NotAfter: to}}
}

func TestNext(t *testing.T) {
	issueRepeatedly := func(c *state.Certificate) {
		for range maxRecentIssues {
			c.Orders = c.Orders.Start("ca", c.Tried).Finish(c.Tried, true, true, 0)
		}
	}
	for name, c := range map[string]struct {
		start, end int // of the window
		change     func(*state.Certificate)
		from, to   int // the expected days; both 0 for no date
	}{
		"early":           {start: 10, end: 12, from: 10, to: 12},
		"late":            {start: 70, end: 72, from: 70, to: 72},
		"after expiry":    {start: 200_000, end: 400_000, from: 81, to: 81},
		"revoked":         {start: -200_000, end: -1, from: 0, to: 1},
		"always revoked":  {start: -2, end: -1, change: issueRepeatedly},
		"failed":          {start: -2, end: -1, change: func(c *state.Certificate) { c.Failures = 1 }},
		"requested":       {start: 70, end: 72, change: func(c *state.Certificate) { c.Renew = true }},
		"lacks a name":    {start: 70, end: 72, change: func(c *state.Certificate) { c.Base = true }},
		"from another CA": {start: 70, end: 72, change: func(c *state.Certificate) { c.Issued.Directory = "old" }},
		"unused":          {start: -2, end: -1, change: func(c *state.Certificate) { c.API = false }},
		"expired":         {start: 70, end: 72, change: func(c *state.Certificate) { c.Issued.NotAfter = c.Tried }},
	} {
		cert := certificate()
		if c.change != nil {
			c.change(cert)
		}
		source := func(context.Context, []byte) (RenewalInfo, error) {
			return RenewalInfo{Start: onDay(c.start), End: onDay(c.end)}, nil
		}
		var s RenewalSchedule
		if err := s.Refresh(t.Context(), st.New(t, st.Row(cert)).Snapshot(), "ca", onDay(1), source); err != nil {
			t.Fatal(err)
		}

		got, _ := s.Next(cert, onDay(1))
		inRange := got >= onDay(c.from).UnixNano() && got <= onDay(c.to).UnixNano()
		if (c.to == 0 && got != 0) || (c.to != 0 && !inRange) {
			t.Errorf("%s: got %v, want day %d to %d", name, time.Unix(0, got), c.from, c.to)
		}
	}
}

func TestIntervals(t *testing.T) {
	down := errors.New("down")
	responses := []struct {
		retryAfter time.Duration
		err        error
	}{{time.Hour, nil}, {time.Second, nil}, {8 * day, nil}, {0, nil}, {0, down}, {0, down}, {time.Hour, down}, {0, nil}}
	want := []time.Duration{time.Hour, time.Minute, day, 6 * time.Hour, time.Minute, 2 * time.Minute, time.Hour}

	var (
		s     RenewalSchedule
		asked []time.Time
		got   []time.Duration
	)
	cert := certificate()
	snap := st.New(t, st.Row(cert)).Snapshot()
	for now := onDay(1); len(asked) < len(responses); now = now.Add(30 * time.Second) {
		source := func(context.Context, []byte) (RenewalInfo, error) {
			r := responses[len(asked)]
			info := RenewalInfo{RetryAfter: r.retryAfter}
			if len(asked) == 0 {
				info.Start, info.End = onDay(70), onDay(72)
			} else {
				got = append(got, now.Sub(asked[len(asked)-1]))
			}
			asked = append(asked, now)
			return info, r.err
		}
		_ = s.Refresh(t.Context(), snap, "ca", now, source)
	}

	if !slices.Equal(got, want) {
		t.Errorf("got the intervals %v, want %v", got, want)
	}
	if date, _ := s.Next(cert, onDay(3)); date == 0 {
		t.Error("the first window was forgotten")
	}
}

func TestPassiveClusterAsksNothing(t *testing.T) {
	source := func(context.Context, []byte) (RenewalInfo, error) {
		return RenewalInfo{}, errors.New("the CA was asked")
	}
	snap := st.New(t, st.Passive, st.Row(certificate())).Snapshot()
	if err := new(RenewalSchedule).Refresh(t.Context(), snap, "ca", onDay(1), source); err != nil {
		t.Error(err)
	}
}
