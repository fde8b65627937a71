package imagevolume

import (
	"crypto/sha256"
	"fmt"
	"path"
	"slices"
	"strings"
	"unicode"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/state"
)

// Limits on what an image can add to a task.
const maxPaths, maxPathBytes = 32, 1024

// addPaths adds the paths that need a volume in a task, in the order of the lists. One below another needs none.
func addPaths(paths []string, t *state.Task, lists ...[]string) []string {
	for _, list := range lists {
		cleaned := make([]string, len(list))
		for i, p := range list {
			cleaned[i] = path.Join("/", p)
		}
		slices.Sort(cleaned)

		for _, p := range cleaned {
			_, covered := coveringMount(t, p)
			encloses := func(outer string) bool { return taskconfig.IsOrBelow(p, outer) }
			if !covered && holdsData(p) && !slices.ContainsFunc(paths, encloses) && len(paths) < maxPaths {
				paths = append(paths, p)
			}
		}
	}
	return paths
}

// holdsData reports whether a volume can be mounted at a path that is not for temporary files, caches or logs. A volume
// for those would tie a stateless service to its node, and stop it for each update.
func holdsData(p string) bool {
	isPlain := len(p) <= maxPathBytes && !strings.ContainsFunc(p, unicode.IsControl) && !taskconfig.HasExpression(p)
	if !isPlain || taskconfig.CheckDestination(p) != nil {
		return false
	}

	volatile := []string{"/dev", "/run", "/sys", "/var/lock", "/var/log", "/var/run"}
	isVolatile := slices.ContainsFunc(volatile, func(dir string) bool { return taskconfig.IsOrBelow(p, dir) })
	isScratch := slices.ContainsFunc(strings.Split(p, "/"), func(name string) bool {
		return slices.Contains([]string{".cache", "cache", "tmp"}, name)
	})
	return !isVolatile && !isScratch
}

// coveringMount reports whether the job mounts something at or above a path of a task. label is set if the innermost
// such mount is of a volume block.
func coveringMount(t *state.Task, p string) (label string, covered bool) {
	targets := map[string]string{}
	if t.Config["mount_task_dirs"] != false {
		targets = map[string]string{"/alloc": "", "/local": "", "/secrets": ""}
	}
	o, _ := taskconfig.Decode(t.Config) // an invalid config never starts
	for _, m := range o.AllMounts() {
		targets[path.Clean(m.Target)] = ""
	}
	for _, m := range t.VolumeMounts {
		if !m.ForImage() {
			targets[path.Join("/", m.Destination)] = m.Volume
		}
	}

	for ; p != "/" && p != "."; p = path.Dir(p) {
		if label, covered = targets[p]; covered {
			return label, true
		}
	}
	return "", false
}

// mountedPaths returns the paths of a task's image volumes.
func mountedPaths(t *state.Task) (paths []string) {
	for _, m := range t.VolumeMounts {
		if m.ForImage() {
			paths = append(paths, m.Destination)
		}
	}
	return paths
}

// baseName returns a name such as shop-db-data-3f9a1c2e. The hash tells apart what the words do not.
func baseName(j *state.Job, g *state.TaskGroup, t *state.Task, p string) string {
	words := strings.Join(slices.Compact([]string{j.ID, g.Name, path.Base(p)}), "-")
	parts := strings.FieldsFunc(strings.ToLower(words), func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < '0' || r > '9')
	})

	hash := sha256.Sum256([]byte(strings.Join([]string{j.Namespace, j.ID, g.Name, t.Name, p}, "\x00")))
	return strings.TrimPrefix(fmt.Sprintf("%.60s-%.4x", strings.Join(parts, "-"), hash), "-")
}

// FirstVolume returns the volume that Keep gives a new job for a VOLUME of a task's image, or "" if it gives none.
// holds is false for a directory that is taken for temporary files, caches or logs.
func FirstVolume(j *state.Job, g *state.TaskGroup, t *state.Task, p string) (name string, holds bool) {
	if !holdsData(p) {
		return "", false
	}

	r := &rule{bare: j}
	_, covered := coveringMount(t, p)
	if covered || j.Type != state.JobTypeService || !r.gainsVolumes(g) || !r.keepsImageVolumes(t) {
		return "", true
	}

	request := state.VolumeRequest{Source: baseName(j, g, t, p), PerAlloc: true}
	return request.SourceOf(0), true
}
