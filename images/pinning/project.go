package pinning

import (
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// KeepBuilds gives the services of a Compose project the builds that they have in the stored job, which may be nil,
// instead of those that their tags have now. As with Docker, only a pull or an import changes what a tag stands for.
//
// It returns the pins that still hold, and by service, the newer images that it has withheld.
func KeepBuilds(stored, j *state.Job, project *api.ProjectValues, mode string) ([]api.ImagePin, map[string]string) {
	pins, newer := slices.Clone(project.Pins), map[string]string{}
	if stored == nil || project.Pull {
		return pins, nil
	}

	for _, g := range j.TaskGroups {
		for k := range g.Tasks {
			t := &g.Tasks[k]
			if kept := storedStandIn(stored, t); kept != "" {
				t.Config["image"] = kept
				continue
			}

			image, wanted := imageOf(t)
			pin := slices.IndexFunc(pins, func(p api.ImagePin) bool {
				isFromRegistry := !p.Imported && !p.Unchanged
				return p.TaskGroup == g.Name && p.Task == t.Name && p.Digest == wanted.Digest && isFromRegistry
			})

			// Any other digest is the user's own, or that of a build or an import.
			followsTag := wanted.Digest == "" || pin >= 0
			kept, digest := keptImage(stored, t, mode)
			if !followsTag || kept == "" || digest == wanted.Digest {
				continue
			}

			t.Config["image"] = kept
			if pin >= 0 {
				pins = slices.Delete(pins, pin, pin+1)
			}
			if pin >= 0 && digest != "" {
				newer[t.Name] = image
			}
		}
	}
	return pins, newer
}

// keptImage returns the stored image that a service keeps, or "". A service that is new to a name gets the build of
// the others with that name.
func keptImage(stored *state.Job, t *state.Task, mode string) (kept, digest string) {
	_, wanted := imageOf(t)
	if wanted.Name == "" || alwaysPulls(t) {
		return "", ""
	}

	for _, g := range stored.TaskGroups {
		for i := range g.Tasks {
			image, ref := imageOf(&g.Tasks[i])
			lacksRequired := ref.Digest == "" && mode == api.PinRequired
			switch {
			case ref.Name != wanted.Name, lacksRequired:
			case g.Tasks[i].Name == t.Name:
				return image, ref.Digest
			case kept == "" && ref.Digest != "":
				kept, digest = image, ref.Digest
			}
		}
	}
	return kept, digest
}

func alwaysPulls(t *state.Task) bool { return t.Config["force_pull"] == true }
