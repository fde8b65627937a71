package apps

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

const (
	// minHold exceeds the time that kube-proxy and Traefik take to follow a change.
	minHold = 2 * time.Second

	// lag limits how long settled platforms may disagree. The kubelet updates mounted files within 30 seconds.
	lag = 75 * time.Second
)

// compare waits until both platforms have settled, and then agree for a while.
func (s *release) compare(st step) {
	ctx, limit := s.t.Context(), patience
	if !st.Unsettled {
		must(s.t, soon(ctx, func(ctx context.Context) error { return s.kubernetes.checkSettled(ctx, s.namespace) }))
		must(s.t, soon(ctx, s.checkDroverSettled))
		limit = lag
	}

	var reference observations
	var since time.Time
	_, err := waitfor.Poll(ctx, limit+st.Hold, minHold, func(context.Context) error {
		start := time.Now()
		seen, faults := s.differences(ctx, st)
		if len(faults) > 0 {
			reference = nil
			return errors.New("\n" + strings.Join(faults, "\n"))
		}
		if !maps.Equal(seen, reference) {
			reference, since = seen, start
		}
		if start.Sub(since) < max(st.Hold, minHold*9/10) {
			return errors.New("the observations keep changing")
		}
		return nil
	})
	if err != nil {
		s.t.Fatalf("after %q: %v", st.Do, err)
	}

	if os.Getenv("V") != "" {
		for _, name := range slices.Sorted(maps.Keys(reference)) {
			s.t.Logf("%s = %s", name, reference[name])
		}
	}
}

// differences compares the step's behaviors, and the history of every observer. A start that comes too late for one
// step therefore fails the next.
func (s *release) differences(ctx context.Context, st step) (reference observations, faults []string) {
	queries := map[string]string{}
	maps.Copy(queries, st.Observe)
	for _, o := range slices.Concat(s.onKubernetes.in(s.namespace), s.onDrover.in(s.namespace)) {
		queries["history of "+o.Name] = o.Name + " history"
	}
	if len(queries) == 0 {
		return nil, []string{"no observer has started"}
	}

	observe := func(platform string, on *observers) observations {
		seen := observations{}
		for name, text := range queries {
			observer, query, _ := strings.Cut(text, " ")
			value, err := on.ask(ctx, s.namespace, observer, query)
			if err == nil && value == "" {
				err = fmt.Errorf("%s does not run", observer)
			}
			if err != nil {
				faults = append(faults, fmt.Sprintf("%s fails on %s: %q", name, platform, err))
			}
			seen[name] = value
		}
		return seen
	}
	reference, drover := observe("Kubernetes", &s.onKubernetes), observe("Drover", &s.onDrover)

	expected := map[string]difference{}
	for name, d := range st.Differs {
		expected[name] = difference{d.Value, d.Note}
	}
	return reference, append(faults, compare(reference, drover, s.output, expected)...)
}

func (s *release) checkDroverSettled(ctx context.Context) error {
	query := api.QueryOptions{Namespace: s.namespace}
	deployments, _, deploymentsErr := s.drover.via.API.Deployments(ctx, query)
	for _, d := range deployments {
		if d.Status == "running" {
			return fmt.Errorf("on Drover, %s is being deployed", d.JobID)
		}
	}

	allocs, _, err := s.drover.via.API.Allocations(ctx, query)
	for _, a := range allocs {
		stopping := a.ClientStatus == "running" && a.DesiredStatus != "run"
		if stopping || a.ClientStatus == "pending" {
			return fmt.Errorf("on Drover, %s is still %s", a.Name, a.ClientStatus)
		}
	}
	return errors.Join(deploymentsErr, err)
}
