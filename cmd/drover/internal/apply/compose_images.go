package apply

import (
	"fmt"
	"io"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// printImages tells which image of the project replaces which, and which newer builds wait for --pull.
func (s *jobSet) printImages(w io.Writer, plan api.Plan) {
	for _, p := range plan.Services {
		if s.project == nil || p.Job != s.project.ID {
			continue
		}

		if _, digest, isWithheld := strings.Cut(p.NewerImage, "@"); isWithheld {
			fmt.Fprintf(w, "Service %q keeps image %s. To update it to %s, add --pull.\n", p.Name, shortImage(p.Image),
				state.ShortDigest(digest))
		}
		if p.PreviousImage != "" {
			fmt.Fprintf(w, "Service %q: image %s replaces %s.\n", p.Name, shortImage(p.Image),
				shortImage(p.PreviousImage))
		}
	}
}

// shortImage formats an image as in "app:1 (3f2a9c1b7d4e)".
func shortImage(image string) string {
	if name, digest, pinned := strings.Cut(image, "@"); pinned {
		return fmt.Sprintf("%s (%s)", name, state.ShortDigest(digest))
	}
	return image
}
