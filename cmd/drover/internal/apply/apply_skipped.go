package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/job"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/state"
)

// skippedFiles holds the first file of each format that an apply does not read, because another format takes
// precedence in its directory.
type skippedFiles struct{ compose, manifest string }

// findSkipped sets o.skipped. It fails for a run from Git, where no user would see that files are skipped.
func (o *applyOptions) findSkipped(in *inputs) error {
	for _, path := range o.paths {
		candidates := []string{filepath.Clean(path)}
		if isDir(path) {
			candidates, _ = filesIn(path, o.recursive, ".yaml", ".yml", ".json") // reading the directory reports it
		}

		for _, name := range candidates {
			readAsManifest := slices.Contains(in.manifests, name)
			otherFormatWins := readAsManifest || slices.Contains(in.others, path)
			isRead := func(f compose.Source) bool { return filepath.Clean(f.Name) == name }

			switch {
			case !otherFormatWins, slices.ContainsFunc(o.projectInput.Files, isRead):
			case mainComposeName.MatchString(filepath.Base(name)):
				o.skipped.compose = cmp.Or(o.skipped.compose, name)
			case !readAsManifest && isManifestFile(name):
				o.skipped.manifest = cmp.Or(o.skipped.manifest, name)
			}
		}
	}

	if name := cmp.Or(o.skipped.compose, o.skipped.manifest); name != "" && o.git != nil {
		preferred := "the job files"
		if i := slices.IndexFunc(in.manifests, isManifestFile); i >= 0 {
			preferred = "the Kubernetes manifest " + in.manifests[i]
		}
		return fmt.Errorf("nothing was applied because %s would be skipped in favor of %s\n"+
			"  Keep each format in a separate directory, and name each after the -- of `drover stack follow`, as in "+
			"`-- -f . -f jobs`. To omit a file, name all the others", name, preferred)
	}
	return nil
}

// checkSkipped refuses to prune a job that a skipped file may still define.
func (o *applyOptions) checkSkipped(ctx context.Context, c *api.Client, s *jobSet) error {
	if o.skipped == (skippedFiles{}) {
		return nil
	}

	for _, stop := range s.Stops {
		name, err := o.skipped.definerOf(ctx, c, stop)
		if errors.Is(err, api.ErrForbidden) {
			name = cmp.Or(o.skipped.compose, o.skipped.manifest)
		} else if err != nil {
			return err
		}
		if name != "" {
			return fmt.Errorf("nothing was applied because --prune would stop job %q, while %s is skipped in favor of "+
				"files of another format\n  Keep each format in a separate directory and name each with -f, or "+
				"remove the skipped file", stop.ID, name)
		}
	}
	return nil
}

// definerOf returns the skipped file that has the format from which a stored job was applied, or "".
func (f skippedFiles) definerOf(ctx context.Context, c *api.Client, at state.JobAt) (string, error) {
	j, _, err := c.Job(ctx, at.ID, api.QueryOptions{Namespace: at.Namespace})
	if err != nil {
		return "", err
	}
	if j.Origin != nil {
		return f.manifest, nil
	}

	if found, err := isProject(ctx, c, j.Namespace, j.ID); !found {
		return "", err
	}
	return f.compose, nil
}

// isProject reports whether a job was applied from a Compose project.
func isProject(ctx context.Context, c *api.Client, namespace, id string) (bool, error) {
	release, err := job.CurrentRelease(ctx, c, namespace, id)
	return release.Origin == state.FromCompose, err
}
