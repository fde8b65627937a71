package apply

import (
	"errors"
	"fmt"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/state"
)

// copiesOf returns the copies of a project's files that its job mounts. j may be nil.
func copiesOf(j *state.Job) (names []string) {
	if j == nil {
		return nil
	}

	for _, use := range j.VolumeUses() {
		if isCopy(use.Name) {
			names = append(names, use.Name)
		}
	}
	return names
}

// isCopy reports whether a volume holds one version of a project's read-only files.
func isCopy(volume string) bool {
	project, _, _ := strings.Cut(volume, ".")
	return strings.HasPrefix(volume, compose.CopyPrefix(project))
}

// warnOfMounts names the mounts that do not get the project's files.
func (o *applyOptions) warnOfMounts(a *cli.App) {
	for _, m := range o.project.Mounts {
		switch {
		case m.State == compose.CopyKept && m.Empty:
			o.warn(a, fmt.Sprintf("%s is missing or empty, so service %q keeps the files that it has in %s",
				m.Path, m.Service, m.Target))
		case m.State == compose.CopyNotMade:
			o.warn(a, fmt.Sprintf("edits in %s do not reach service %q, because the token may not create volumes",
				m.Path, m.Service))
		}
	}
}

// checkKeptCopies returns an error for the edits of read-only files that the token cannot deliver.
func (o *applyOptions) checkKeptCopies() error {
	if o.project == nil {
		return nil
	}

	var errs []error
	for _, m := range o.project.Mounts {
		if m.State == compose.CopyKept && !m.Empty {
			errs = append(errs, fmt.Errorf("service %q keeps its earlier copy of %s, because the token may not create "+
				"volumes; the other changes are not affected\n  Apply the project with a token that has %s", m.Service,
				m.Path, api.CapVolumeWrite))
		}
	}
	return errors.Join(errs...)
}
