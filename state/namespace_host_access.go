package state

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/state/internal/stabletext"
)

// Expressions such as ${meta.x} are evaluated on the node. The checks here therefore accept only what is safe whatever
// an expression evaluates to.

// maxConfinedPids is the default process limit of a container, which a job without host access cannot raise.
const maxConfinedPids = 4096

// prefixedFilesLevel is the feature level from which an image file behind a registry's prefix counts as host access.
const prefixedFilesLevel = feature.ShortNames

var remoteSource = regexp.MustCompile(
	`^((git|https?)::)?((https?|ssh|git)://|[\w.-]+@[\w.-]+:|[a-zA-Z0-9-]+\.[a-zA-Z0-9.-]+/)`)

// hostAccess lists the options of a task that give access to the host.
func (t *Task) hostAccess(level int) (uses []string) {
	if DriverOf(t) != "containerd" {
		return []string{fmt.Sprintf("driver %q", t.Driver)}
	}
	for _, key := range sortedKeys(t.Config) {
		for _, v := range configList(t.Config[key]) {
			prefixedFile := key == "image" && level >= prefixedFilesLevel &&
				mayStartWith(v, "docker://file:/", "https://file:/")
			if prefixedFile || !confined(key, v) {
				uses = append(uses, describeOption(key, v))
			}
		}
	}
	if t.CSIPlugin != nil {
		uses = append(uses, "csi_plugin")
	}
	if slices.ContainsFunc(t.Artifacts, func(a Artifact) bool { return !remoteSource.MatchString(a.GetterSource) }) {
		uses = append(uses, "an artifact that may come from the node's file system")
	}
	return uses
}

// describeOption formats a rejected container option for an error message.
func describeOption(key string, v any) string {
	if isInlineShare(v) { // its options may contain a password
		return key + ".volume_options.driver_config"
	}
	if m, isBlock := v.(map[string]any); isBlock && m["source"] != nil {
		key, v = key+".source", m["source"]
	}
	text := fmt.Sprint(v)
	out := fmt.Sprintf("%s = %s", key, truncate(text, maxNameBytes))
	if strings.Contains(text, "${") {
		out += ", whose expression could have any value"
	}
	return out
}

// confined reports whether a value of a container option, or one element of a list, gives no access to the node.
func confined(key string, v any) bool {
	text := stabletext.ToLower(strings.TrimSpace(fmt.Sprint(v)))
	switch key {
	case "privileged":
		return text == "false"
	case "pid_mode", "ipc_mode", "uts_mode", "cgroupns":
		return text == "" || text == "private" || text == "none"
	case "cap_add":
		return slices.Contains(DefaultCapabilities(), strings.TrimPrefix(text, "cap_"))
	case "security_opt":
		return strings.HasPrefix(text, "no-new-privileges") || text == "label=disable" || text == "label:disable"
	case "devices":
		return false
	case "pids_limit":
		n, err := strconv.ParseFloat(text, 64)
		return err == nil && n <= maxConfinedPids
	case "ulimit": // both let a process starve the agent of CPU
		return !strings.Contains(text, "rtprio") && !strings.Contains(text, "nice")
	}
	return readsNoHostPath(key, v)
}

func readsNoHostPath(key string, v any) bool {
	switch key {
	case "image":
		return !mayStartWith(v, "file:/", "docker-archive:", "oci-archive:")
	case "volumes":
		source, _, _ := strings.Cut(fmt.Sprint(v), ":")
		return inAllocDir(source)
	case "mount", "mounts":
		m, isBlock := v.(map[string]any)
		source, _ := m["source"].(string)
		return isBlock && inAllocDir(source) && !isInlineShare(m)
	}
	return true
}

// mayStartWith reports whether a value can have one of the prefixes once its expressions are evaluated.
func mayStartWith(v any, prefixes ...string) bool {
	literal, _, variable := strings.Cut(stabletext.ToLower(strings.TrimSpace(fmt.Sprint(v))), "${")
	return slices.ContainsFunc(prefixes, func(prefix string) bool {
		return strings.HasPrefix(literal, prefix) || variable && strings.HasPrefix(prefix, literal)
	})
}

// inAllocDir reports whether the source of a mount is a volume's name or a path in the allocation's directory.
func inAllocDir(source string) bool {
	source = strings.TrimSpace(source)
	if source == "../alloc" || strings.HasPrefix(source, "../alloc/") {
		source = source[len("../"):]
	}
	return !strings.HasPrefix(source, "/") && !strings.Contains(source, "${") &&
		!slices.Contains(strings.Split(source, "/"), "..")
}

// DefaultCapabilities returns the default Linux capabilities of a container: Docker's without NET_RAW.
func DefaultCapabilities() []string {
	return []string{"audit_write", "chown", "dac_override", "fowner", "fsetid", "kill", "mknod", "net_bind_service",
		"setfcap", "setgid", "setpcap", "setuid", "sys_chroot"}
}

// growsBeyondResources reports whether memory_hard_limit lets a container use more memory than a quota counts.
func (t *Task) growsBeyondResources() bool {
	limit, set := t.Config["memory_hard_limit"]
	if !set {
		return false
	}
	mb, err := strconv.ParseFloat(fmt.Sprint(limit), 64)
	return err != nil || mb < 0 || mb > float64(t.Resources.MemoryMB)
}
