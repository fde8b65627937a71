package main

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/testing/tier"
)

func TestRotationNamesSkippedNodes(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds")
	withRemote(t, func(t *testing.T, r *remote) {
		operator := r.login("10.0.0.1", "")
		r.Nodes[3].Die()
		ctx, interrupt := context.WithCancel(t.Context())
		_, wait := operator.start(ctx, "operator ca rotate")
		time.Sleep(20 * time.Second)
		interrupt()
		if x := wait(); x.code != cli.ExitInterrupted ||
			!strings.Contains(x.out, "waiting for n4; a node is skipped") ||
			!strings.Contains(x.err, "The rotation continues") {
			t.Errorf("an interrupted rotation: exit %d\n%s", x.code, x.all())
		}
		time.Sleep(2 * time.Minute)

		const skipped = "Rotated the keys of 3 of 4 members. Skipped because they are down: n4.\n"
		if out := operator.must("operator ca rotate"); !strings.Contains(out, skipped+"Each receives the new keys") {
			t.Error(out)
		}
		x := operator.expect("operator ca rotate --distrust --yes", 0, "will have to join again: n4.")
		if !strings.Contains(x.out, skipped+"Each must join again") {
			t.Error(x.out)
		}
	})
}
