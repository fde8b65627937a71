package apply

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// imageChange is a service of a Compose project that gets another image, or could.
type imageChange struct {
	service  string
	from, to string
	withheld bool // it keeps from, although the tag has moved
}

// pinImages pins the jobs of a request. The leader refuses a tag that it cannot resolve, but a service that keeps its
// build does not depend on its registry, so the request is then repeated without the tags of such services.
func (o *applyOptions) pinImages(
	ctx context.Context, a *cli.App, c *api.Client, req *api.JobPinRequest,
) ([][]api.ImagePin, error) {
	pins, err := o.pin.Pin(ctx, a, c, req)
	refusal, ok := errors.AsType[*api.Error](err)
	if !ok || refusal.Cause != cause.Unresolved || req.Pin != api.PinAuto {
		return pins, err
	}

	keepsAny := false
	for _, t := range tasksOf(o.projectJob) {
		image, _ := t.TaskImage()
		kept := o.keptImage(t)
		if digestOf(image) != "" || digestOf(kept) == "" {
			continue
		}
		if _, _, err := c.Image(ctx, image, api.QueryOptions{}); cli.IsNotFound(err) { // an import replaces the build
			t.Config["image"], keepsAny = kept, true
		}
	}

	if !keepsAny {
		return nil, err
	}
	return o.pin.Pin(ctx, a, c, req)
}

// keepImages gives the project's services the builds that they run, instead of those that their tags have now. As with
// Docker, only a pull or an import changes what a tag stands for. It returns the pins that still hold.
func (o *applyOptions) keepImages(s *jobSet, pins []api.ImagePin) []api.ImagePin {
	return slices.DeleteFunc(pins, func(pin api.ImagePin) bool {
		t := o.projectJob.Group(pin.TaskGroup).Task(pin.Task)
		pinned, _ := t.TaskImage()
		kept := o.keptImage(t)
		if pin.Imported || pin.Unchanged || kept == "" || digestOf(kept) == pin.Digest {
			return false
		}

		t.Config["image"] = kept
		if digestOf(kept) != "" {
			s.images = append(s.images, imageChange{service: t.Name, from: kept, to: pinned, withheld: true})
		}
		return true
	})
}

// keepImagesUnresolved is keepImages for an apply that resolves no tags.
func (o *applyOptions) keepImagesUnresolved() {
	for _, t := range tasksOf(o.projectJob) {
		if image, _ := t.TaskImage(); digestOf(image) == "" && o.keptImage(t) != "" {
			t.Config["image"] = o.keptImage(t)
		}
	}
}

// keptImage returns the stored image that a service keeps, or "". A service that is new to a name gets the build of
// the others with that name.
func (o *applyOptions) keptImage(t *state.Task) (kept string) {
	if o.pull || t.Config["force_pull"] == true {
		return ""
	}

	wanted, _ := t.TaskImage()
	for _, stored := range tasksOf(o.storedProject) {
		image, _ := stored.TaskImage()
		lacksRequired := digestOf(image) == "" && o.pin.Mode() == api.PinRequired
		switch {
		case !sameImage(image, wanted), lacksRequired:
		case stored.Name == t.Name:
			return image
		case kept == "" && digestOf(image) != "":
			kept = image
		}
	}
	return kept
}

// replacedImages returns the services whose image differs from the stored one.
func (o *applyOptions) replacedImages() (changes []imageChange) {
	before := map[string]string{}
	for _, t := range tasksOf(o.storedProject) {
		before[t.Name], _ = t.TaskImage()
	}

	for _, t := range tasksOf(o.projectJob) {
		if image, _ := t.TaskImage(); before[t.Name] != "" && before[t.Name] != image {
			changes = append(changes, imageChange{service: t.Name, from: before[t.Name], to: image})
		}
	}
	return changes
}

// printImages tells which image replaces which, and which newer builds wait for --pull.
func (s *jobSet) printImages(w io.Writer) {
	for _, c := range s.images {
		if c.withheld {
			fmt.Fprintf(w, "Service %q keeps image %s. To update it to %s, add --pull.\n", c.service,
				shortImage(c.from), state.ShortDigest(digestOf(c.to)))
		} else {
			fmt.Fprintf(w, "Service %q: image %s replaces %s.\n", c.service, shortImage(c.to), shortImage(c.from))
		}
	}
}

// tasksOf returns all tasks of a job, which may be nil.
func tasksOf(j *state.Job) (tasks []*state.Task) {
	if j == nil {
		return nil
	}

	for _, g := range j.TaskGroups {
		for i := range g.Tasks {
			tasks = append(tasks, &g.Tasks[i])
		}
	}
	return tasks
}

func digestOf(image string) string {
	ref, _ := state.ParseImage(image) // an invalid name has none
	return ref.Digest
}

// shortImage formats an image as in "app:1 (3f2a9c1b7d4e)".
func shortImage(image string) string {
	if name, digest, pinned := strings.Cut(image, "@"); pinned {
		return fmt.Sprintf("%s (%s)", name, state.ShortDigest(digest))
	}
	return image
}
