package cli

import (
	"time"

	"github.com/drover-io/drover/state"
)

// FormatImageUpdate describes how a job gets a newer image.
func FormatImageUpdate(n state.NewerImage) string {
	switch {
	case n.Tried:
		return "manual (tried before)"
	case n.Refusal != "":
		return "refused (see drover health)"
	case n.Error != "":
		return "none (the last check failed)"
	case n.UpdateAt != 0 && n.UpdateAt <= time.Now().UnixNano():
		return "automatic, due (unless unhealthy or paused)"
	case n.UpdateAt != 0:
		return "automatic, from " + Time(n.UpdateAt)
	}
	return "manual"
}
