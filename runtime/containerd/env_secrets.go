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

// containerd keeps a container's specification in a database on disk. Where environment and arguments may have secrets
// it gets one without them, and our binary for runc, which puts them back from a file in memory.

// withheld is the annotation of such a specification: the path of the whole one.
const withheld = "io.drover.spec"

// secretsDir is the directory of such a container, in memory.
func (d *Driver) secretsDir(id string) string { return stateDir(d.cfg.dir()) + "-" + id }

// withhold is the last option of such a specification.
func (d *Driver) withhold(id string) oci.SpecOpts {
	return func(_ context.Context, _ oci.Client, _ *containers.Container, s *oci.Spec) error {
		dir := d.secretsDir(id)
		path := filepath.Join(dir, companion.SpecName)
		whole, err := json.Marshal(s)
		err = errors.Join(err, os.MkdirAll(dir, 0o700), os.WriteFile(path, whole, 0o600), d.linkRunc(dir))
		if d.cfg.RuncPath != "" {
			err = errors.Join(err, os.Symlink(d.cfg.RuncPath, filepath.Join(dir, companion.RealRunc)))
		}
		if err != nil {
			return fmt.Errorf("keep the environment in memory: %w", err)
		}
		s.Process.Args, s.Process.Env = nil, nil
		if s.Annotations == nil {
			s.Annotations = map[string]string{}
		}
		s.Annotations[withheld] = path
		return nil
	}
}

// linkRunc has the shim find our binary. The link is replaced in one step: it may be in use.
func (d *Driver) linkRunc(dir string) error {
	link := filepath.Join(dir, companion.RuncName)
	if err := errors.Join(os.RemoveAll(link+".new"), os.Symlink(d.cfg.SelfExe, link+".new")); err != nil {
		return err
	}
	return os.Rename(link+".new", link)
}

// relinkRunc is for containers of an earlier agent, whose binary may be gone.
func (d *Driver) relinkRunc() {
	dirs, _ := filepath.Glob(d.secretsDir("*")) // the pattern is well formed
	for _, dir := range dirs {
		if err := d.linkRunc(dir); err != nil {
			d.log.Warn("a container still depends on the binary of an earlier agent", "error", err)
		}
	}
}

// restoreWithheld makes a specification whole again.
func restoreWithheld(s *oci.Spec) error {
	path := s.Annotations[withheld]
	if path == "" {
		return nil
	}
	whole, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(whole, s)
}
