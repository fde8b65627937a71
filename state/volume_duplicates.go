package state

import (
	"fmt"

	"github.com/drover-io/drover/internal/wording"
)

// DuplicateVolumes describes the created volumes that jobs get instead of a host_volume of the same name, by key. A
// host_volume of another namespace does not count.
func (s *Snapshot) DuplicateVolumes() map[string]VolumeTrouble {
	declaredOn := map[string]*Node{}
	for n := range s.PresentNodes() {
		for key, host := range n.HostVolumes {
			if !host.Made || host.Hides {
				declaredOn[key] = n
			}
		}
	}

	found := map[string]VolumeTrouble{}
	for v := range s.Volumes() {
		bare := BareVolumeKey(v.Name)
		n := declaredOn[bare]
		if n == nil || v.Deleted || v.Scoped && s.VolumeOwner(bare).Namespace != "" {
			continue
		}

		remedy := "if the host_volume has the data, run " + wording.InlineCommand("volume delete", v.Namespace, v.Name)
		if n.HostVolumes[bare].Hides {
			remedy += " and restart that agent"
		}
		found[v.Key()] = VolumeTrouble{
			Text: fmt.Sprintf("duplicate volume name %q: jobs mount the created volume, not the host_volume of node %s",
				v.Name, n.Name),
			Remedy: remedy + "; otherwise rename or remove the host_volume block",
		}
	}
	return found
}

// DuplicateMounts returns a warning for each of the DuplicateVolumes that a job mounts.
func (s *Snapshot) DuplicateMounts(j *Job) (warnings []string) {
	uses := j.VolumeUses()
	if len(uses) == 0 {
		return nil
	}

	duplicates := s.DuplicateVolumes()
	for _, use := range uses {
		key := s.VolumeKey(j.Namespace, use.Name, use.Named)
		if d, found := duplicates[key]; found && !use.Named {
			warnings = append(warnings, d.Text+"; "+d.Remedy)
			delete(duplicates, key)
		}
	}
	return warnings
}
