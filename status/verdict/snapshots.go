package verdict

import (
	"fmt"
	"strings"

	"github.com/drover-io/drover/state"
)

// maxNamedSnapshots limits the snapshots that the verdict on a deployment names.
const maxNamedSnapshots = 4

// OfSnapshot describes what has become of a deployment's snapshot.
func OfSnapshot(u state.UpdateSnapshot) string {
	_, volume := state.SplitVolumeKey(u.Volume)
	switch {
	case u.Taken():
		return fmt.Sprintf("took snapshot %s of volume %s", u.Name, volume)
	case u.Waived:
		return fmt.Sprintf("takes no snapshot of volume %s, whose update snapshots are turned off", volume)
	case u.Error == "":
		return "waits for a snapshot of volume " + volume
	case u.Optional:
		return fmt.Sprintf("rolled back without a snapshot of volume %s: %s", volume, u.Error)
	}
	return fmt.Sprintf("cannot take a snapshot of volume %s: %s", volume, u.Error)
}

// ofSnapshots describes the snapshots of a deployment, those that are missing first.
func ofSnapshots(r *state.Rollout) string {
	var missing, taken []string
	for _, u := range r.Snapshots {
		if u.Taken() {
			taken = append(taken, OfSnapshot(u))
		} else {
			missing = append(missing, OfSnapshot(u))
		}
	}

	all := append(missing, taken...)
	if more := len(all) - maxNamedSnapshots; more > 0 {
		all = append(all[:maxNamedSnapshots], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(all, "; ")
}
