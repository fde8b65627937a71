package apply

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/state"
)

// maxUntracked limits the new untracked files that an apply lists. A directory without tracked files counts as one.
const maxUntracked = 100

// mountedInputs returns the untracked files that the services get, and tells the cluster which of the kept ones they
// still get. The name of a directory ends with a slash.
func (k checkout) mountedInputs(project *compose.Result, kept []api.Input) (all []api.Input) {
	files := map[string]state.Input{}
	for _, name := range slices.Sorted(maps.Keys(k.untracked)) {
		follows := func(m compose.Mount) bool { return m.Follows && contains(m.Path, name) }
		if !isLitter(name) && slices.ContainsFunc(project.Mounts, follows) && len(files) < maxUntracked {
			files[name] = state.Input{Local: true}
		}
	}
	for _, e := range project.Embedded {
		maps.Copy(files, k.embeddedInputs(e))
	}

	for _, in := range kept {
		if _, isListed := files[in.Name]; in.Kind != state.InputFile || !in.Local || isListed {
			continue
		}

		if _, err := os.Lstat(inProject(k.dir, in.Name)); keepsFile(project, in.Name, err == nil) {
			files[in.Name] = state.Input{Absent: true}
		} else if err == nil { // it has been committed since
			files[in.Name] = state.Input{}
		}
	}

	for _, name := range slices.Sorted(maps.Keys(files)) {
		in := files[name]
		in.Kind, in.Name = state.InputFile, name
		all = append(all, api.Input{Input: in})
	}
	return all
}

// embeddedInputs returns the untracked parts of a path, with the digests of their contents.
func (k checkout) embeddedInputs(e compose.Embedded) map[string]state.Input {
	parts := map[string]state.Input{}
	for _, file := range slices.Sorted(maps.Keys(e.Digests)) {
		if !isListed(k.untracked, file) || isLitter(file) {
			continue
		}

		name := file
		for dir := path.Dir(file); contains(e.Path, dir) && isListed(k.untracked, dir); dir = path.Dir(dir) {
			name = dir + "/"
		}
		sum := sha256.Sum256(fmt.Appendf(nil, "%s %q %s", parts[name].Digest, file, e.Digests[file]))
		parts[name] = state.Input{Local: true, Ignored: k.ignores(file), Digest: fmt.Sprintf("%.8x", sum)}
	}
	return parts
}

// keepsFile reports whether the services keep an untracked file of an earlier apply.
func keepsFile(project *compose.Result, name string, exists bool) bool {
	inMount := func(m compose.Mount) bool {
		neverLosesFiles := !m.Follows && !exists
		return contains(m.Path, name) && (m.State == compose.CopyKept || neverLosesFiles)
	}
	inConfig := func(e compose.Embedded) bool { return e.Kept && contains(e.Path, name) }
	return slices.ContainsFunc(project.Mounts, inMount) || slices.ContainsFunc(project.Embedded, inConfig)
}

// contains reports whether a path in the project is root, or is below it.
func contains(root, name string) bool { return root == "." || strings.HasPrefix(name+"/", root+"/") }

func isLitter(name string) bool {
	return slices.Contains([]string{".", ".DS_Store", "__pycache__"}, path.Base(name))
}

// isListed reports whether the output of `git ls-files --directory` has a path, or a directory that contains it.
func isListed(names map[string]bool, name string) bool {
	for ; name != "." && name != "/"; name = path.Dir(name) {
		if names[name] || names[name+"/"] {
			return true
		}
	}
	return false
}
