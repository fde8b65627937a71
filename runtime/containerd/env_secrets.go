package containerd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/pkg/oci"

	"github.com/drover-io/drover/runtime/containerd/companion"
)

// containerd stores each container's spec in a database on disk. If the environment or arguments may contain secrets,
// containerd gets a spec without them and the Drover binary as its runc. That wrapper restores them from a file on a
// tmpfs.

// fullSpecAnnotation is the annotation of a stripped spec that holds the path of the full one.
const fullSpecAnnotation = "io.drover.spec"

// secretsDir returns the tmpfs directory that holds a container's full spec.
func (d *Driver) secretsDir(id string) string { return stateDir(d.cfg.dir()) + "-" + id }

// withholdSecrets saves the full spec and strips its arguments and environment. It must be the last spec option.
func (d *Driver) withholdSecrets(id string) oci.SpecOpts {
	return func(_ context.Context, _ oci.Client, _ *containers.Container, s *oci.Spec) error {
		dir := d.secretsDir(id)
		path := filepath.Join(dir, companion.SpecName)
		full, err := json.Marshal(s)
		err = errors.Join(err, os.MkdirAll(dir, 0o700), os.WriteFile(path, full, 0o600),
			replaceLink(d.selfExe(), filepath.Join(dir, companion.RuncName)))
		if d.cfg.RuncPath != "" {
			err = errors.Join(err, os.Symlink(d.cfg.RuncPath, filepath.Join(dir, companion.RealRunc)))
		}
		if err != nil {
			return fmt.Errorf("store environment in memory: %w", err)
		}
		s.Process.Args, s.Process.Env = nil, nil
		if s.Annotations == nil {
			s.Annotations = map[string]string{}
		}
		s.Annotations[fullSpecAnnotation] = path
		return nil
	}
}

// relinkRunc points the runc wrappers of all containers to exe. Their earlier binary may no longer exist.
func (d *Driver) relinkRunc(exe string) error {
	dirs, _ := filepath.Glob(d.secretsDir("*")) // the pattern is well formed
	var errs []error
	for _, dir := range dirs {
		errs = append(errs, replaceLink(exe, filepath.Join(dir, companion.RuncName)))
	}
	return errors.Join(errs...)
}

// restoreWithheld replaces a stripped spec with the full one.
func restoreWithheld(s *oci.Spec) error {
	path := s.Annotations[fullSpecAnnotation]
	if path == "" {
		return nil
	}
	full, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(full, s)
}
