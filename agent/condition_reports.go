package agent

import (
	"context"
	"slices"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// conditionsReportInterval is how long a changed condition may wait until the node reports it.
const conditionsReportInterval = 2 * time.Second

// reportConditions makes the node register again whenever its conditions have changed, until ctx is canceled.
func (a *Agent) reportConditions(ctx context.Context) error {
	var reported []state.Condition
	for pause.For(ctx, conditionsReportInterval) == nil {
		if current := a.conditions.OnNode(); !slices.Equal(current, reported) {
			reported = current
			a.client.LookAgain()
		}
	}
	return ctx.Err()
}
