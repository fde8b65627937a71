package containerd

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"strings"

	"github.com/drover-io/drover/runtime"
)

// Container labels that the driver adds to those of package runtime.
const (
	// labelBoot is the kernel's boot ID at creation. A container from an earlier boot was lost to a reboot and did not
	// fail.
	labelBoot = "drover.boot"
	labelSpec = "drover.spec" // hash of the task's configuration, for operators to compare
)

// maxIdentifier is containerd's limit for the name of a container.
const maxIdentifier = 76

// containerID returns the ID of a task's container. The allocation ID comes first so that listings are grouped by
// allocation. Task names that are invalid or too long for containerd are shortened and made unique by a hash.
func containerID(id runtime.TaskID) string {
	plain := id.AllocID + "-" + id.Task
	if len(id.AllocID) == 36 && len(plain) <= maxIdentifier && isIdentifier(id.AllocID) && isIdentifier(id.Task) {
		return plain
	}
	sum := sha256.Sum256([]byte(id.AllocID + "/" + id.Task))
	hash := "x" + hex.EncodeToString(sum[:8])
	return slug(id.AllocID, 36) + "-" + slug(id.Task, 20) + "." + hash
}

// isIdentifier reports whether s is valid for containerd's pkg/identifiers: alphanumeric words separated by a single
// ".", "_" or "-".
func isIdentifier(s string) bool {
	word := false
	for _, r := range s {
		switch {
		case isWordRune(r):
			word = true
		case strings.ContainsRune("._-", r) && word:
			word = false
		default:
			return false
		}
	}
	return word
}

func isWordRune(r rune) bool {
	return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9'
}

// slug returns at most n bytes of s, with each run of non-alphanumeric characters replaced by a dash.
func slug(s string, n int) string {
	words := strings.FieldsFunc(s, func(r rune) bool { return !isWordRune(r) })
	out := strings.Join(words, "-")
	if len(out) > n {
		out = strings.TrimRight(out[:n], "-")
	}
	if out == "" {
		return "t"
	}
	return out
}

// specHash returns a hash of the task's config, user and limits. It omits the environment, which may differ between
// starts.
func specHash(spec runtime.TaskSpec) string {
	b, err := json.Marshal(struct {
		Config map[string]any
		User   string
		Limits runtime.Limits
	}{spec.Config, spec.User, spec.Limits})
	if err != nil {
		return ""
	}
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:8])
}

func readBootID() (string, error) {
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", fmt.Errorf("read boot ID: %w", err)
	}
	return strings.TrimSpace(string(b)), nil
}
