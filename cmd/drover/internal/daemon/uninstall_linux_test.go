package daemon

import (
	"context"
	"errors"
	"testing"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/runtime"
)

func TestListTracesRetriesUnavailableDriver(t *testing.T) {
	for failures, want := range map[int]error{1: nil, 10: runtime.ErrUnavailable} {
		m := Inspector{Traces: func(context.Context, config.Config) ([]agent.Trace, func() error, error) {
			failures--
			if failures >= 0 {
				return nil, nil, runtime.ErrUnavailable
			}
			return nil, nil, nil
		}}
		if _, _, err := listTraces(t.Context(), m, config.Config{}); !errors.Is(err, want) {
			t.Errorf("listTraces() = %v, want %v", err, want)
		}
	}
}
