package nomad

import (
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// check is the status of a health check in Nomad's format.
type check struct {
	api.CheckStatus
	Status    string // pending, success or failure
	Timestamp int64  // seconds
}

func checksOf(all api.AllocChecks) map[string]check {
	out := map[string]check{}
	for id, c := range all {
		status := c.Status
		switch status {
		case state.CheckPassing, state.CheckWarning: // the allocation receives traffic
			status = "success"
		case state.CheckCritical:
			status = "failure"
		}
		out[id] = check{c, status, c.Timestamp / int64(time.Second)}
	}
	return out
}
