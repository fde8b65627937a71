package condition

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/state"
)

// maxAllocs keeps the subject that ReplaceAllocs sets within the size limit of a condition.
const maxAllocs = 700

// imageKinds returns the kinds that name allocations. The overview reports them by job.
func imageKinds() []Kind {
	return []Kind{
		{
			Code: state.ConditionImageInvalid, OnNode: true, Combined: true,
			Summary: "runs from an invalid image",
			Advice: "The image has layers that its archive or registry did not contain, which may be those of a " +
				"private image. Purge the job, and rotate the secrets in private images.",
		},
		{
			Code: state.ConditionImageUnverified, OnNode: true, Combined: true,
			Summary: "runs from an unverified image",
			Advice: "An earlier version stored the image, so it may have the layers of a private one. The node " +
				"may still be downloading it; otherwise the agent's log has the cause. If the registry no longer " +
				"delivers the image, deploy another one. If the node's copy has changed, or came from a file, " +
				"replace the allocations. Purge the job if you do not trust it.",
		},
	}
}

// ReplaceAllocs raises a condition for the allocations with the given IDs, or clears it if there are none.
func ReplaceAllocs(ctx context.Context, code state.ConditionCode, since time.Time, ids []string) {
	var short []string
	for _, id := range ids {
		short = append(short, shortID(id))
	}
	slices.Sort(short)
	short = slices.Compact(short)

	var all []state.Condition
	if len(short) > 0 {
		list := strings.Join(short[:min(len(short), maxAllocs)], " ")
		all = append(all, state.Condition{
			Code: code, Subject: list, Since: since.UnixNano(), Message: "allocations " + list,
		})
	}
	Replace(ctx, code, all)
}

// NamesAlloc reports whether a condition of ReplaceAllocs applies to the allocation with the given ID.
func NamesAlloc(c state.Condition, id string) bool { return strings.Contains(c.Subject, shortID(id)) }

func shortID(id string) string { return id[:min(len(id), 8)] }
