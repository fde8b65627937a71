package state

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// fileFeature is the part of podFeature that has no dedicated field: options of secret blocks and of containers.
func (t *Task) fileFeature() string {
	hasOptions := func(t Template) bool { return strings.HasPrefix(t.EmbeddedTmpl, "{{ droverSecretEnv ") }
	limit := t.Config["memory_hard_limit"]

	switch {
	case slices.ContainsFunc(t.Templates, hasOptions):
		return "a secret block with optional, env_all or directory"
	case limit != nil && fmt.Sprint(limit) == "-1":
		return "memory_hard_limit = -1"
	case t.Config["mount_task_dirs"] != nil:
		return "mount_task_dirs"
	case t.setsTmpfsOption("exec"):
		return "tmpfs_options.exec"
	case slices.ContainsFunc(t.mountTargets(), isTaskDirectory) && DriverOf(t) == "containerd":
		return "a mount over /alloc, /local or /secrets"
	}
	return ""
}

func (t *Task) setsTmpfsOption(key string) bool {
	for _, mount := range slices.Concat(configList(t.Config["mount"]), configList(t.Config["mounts"])) {
		block, _ := mount.(map[string]any)
		for _, entry := range configList(block["tmpfs_options"]) {
			if options, _ := entry.(map[string]any); options[key] != nil {
				return true
			}
		}
	}
	return false
}

// isScratchMount reports whether a mount block only gives a container without /alloc a part of that directory. In other
// tasks such a mount counts as data, because jobs below level 5 may rely on the resulting order of updates.
func (t *Task) isScratchMount(mount any) bool {
	block, _ := mount.(map[string]any)
	source, _ := block["source"].(string)
	return t.Config["mount_task_dirs"] == false && strings.HasPrefix(path.Clean(source), "../alloc/")
}

func isTaskDirectory(target string) bool {
	return slices.Contains([]string{"/alloc", "/local", "/secrets"}, path.Join("/", target))
}

// mountTargets returns the paths in a container at which its job mounts something.
func (t *Task) mountTargets() (targets []string) {
	for _, m := range t.VolumeMounts {
		targets = append(targets, m.Destination)
	}

	for _, key := range []string{"volumes", "mount", "mounts"} {
		for _, entry := range configList(t.Config[key]) {
			switch entry := entry.(type) {
			case string:
				_, rest, _ := strings.Cut(entry, ":")
				target, _, _ := strings.Cut(rest, ":")
				targets = append(targets, target)
			case map[string]any:
				target, _ := entry["target"].(string)
				targets = append(targets, target)
			}
		}
	}
	return targets
}
