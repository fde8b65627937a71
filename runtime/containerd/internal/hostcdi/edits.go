package hostcdi

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/pkg/oci"
	"tags.cncf.io/container-device-interface/pkg/cdi"
	cdispec "tags.cncf.io/container-device-interface/specs-go"
)

// hookPath is the environment of a hook for which its file sets none.
const hookPath = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// Edits holds the changes to one container. WithMounts and WithRest are spec options that apply them.
type Edits struct {
	all     cdi.ContainerEdits
	added   []*cdispec.ContainerEdits
	taskEnv map[string]string
}

// add includes an entry's edits and those that its file has for all entries, each only once.
func (e *Edits) add(entry *cdi.Device) error {
	for _, edits := range []*cdispec.ContainerEdits{&entry.GetSpec().ContainerEdits, &entry.ContainerEdits} {
		if slices.Contains(e.added, edits) {
			continue
		}
		if missing := missingFile(edits); missing != "" {
			return fmt.Errorf("%s needs %s, which does not exist", describe(entry), missing)
		}

		e.added = append(e.added, edits)
		e.all.Append(&cdi.ContainerEdits{ContainerEdits: edits})
	}
	return nil
}

// missingFile returns a file of the node that the edits need and that does not exist, as after a driver upgrade.
func missingFile(edits *cdispec.ContainerEdits) string {
	var paths []string
	for _, m := range edits.Mounts {
		if m.Type == "bind" || slices.Contains(m.Options, "bind") || slices.Contains(m.Options, "rbind") {
			paths = append(paths, m.HostPath)
		}
	}
	for _, h := range edits.Hooks {
		if h.HookName != cdi.StartContainerHook { // whose program is in the container
			paths = append(paths, h.Path)
		}
	}

	for _, path := range paths {
		if _, err := os.Stat(path); os.IsNotExist(err) {
			return path
		}
	}
	return ""
}

// WithMounts adds the mounts. It must come before the image's links are checked against the mounts.
func (e *Edits) WithMounts(_ context.Context, _ oci.Client, _ *containers.Container, s *oci.Spec) error {
	if e.all.ContainerEdits == nil {
		return nil
	}
	return apply(cdispec.ContainerEdits{Mounts: e.all.Mounts}, s)
}

// WithRest adds everything but the mounts. It must come after the user is set, who becomes the owner of the device
// nodes. The task's own variables take precedence.
func (e *Edits) WithRest(_ context.Context, _ oci.Client, _ *containers.Container, s *oci.Spec) error {
	if e.all.ContainerEdits == nil {
		return nil
	}
	rest := *e.all.ContainerEdits
	rest.Mounts = nil
	rest.Env = slices.DeleteFunc(slices.Clone(rest.Env), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		_, isSet := e.taskEnv[name]
		return isSet
	})

	// runc would pass the container's environment to such a hook, which runs as root outside the container. A job could
	// then take over the node with LD_PRELOAD (CVE-2025-23266).
	for _, h := range rest.Hooks {
		if len(h.Env) == 0 && h.HookName != cdi.StartContainerHook {
			h.Env = []string{hookPath}
		}
	}
	return apply(rest, s)
}

func apply(edits cdispec.ContainerEdits, s *oci.Spec) error {
	if err := (&cdi.ContainerEdits{ContainerEdits: &edits}).Apply(s); err != nil {
		return fmt.Errorf("apply the node's CDI files: %w", err)
	}
	return nil
}
