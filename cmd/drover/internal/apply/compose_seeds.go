package apply

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/builder"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/state"
)

// maxHashedBytes limits the contents that an apply reads of one path, which may be a media library. Of further files,
// only names and sizes count.
const maxHashedBytes int64 = 256 << 20

// checkout is the directory of a Compose project. Its paths are relative to it, with forward slashes.
type checkout struct {
	dir     string
	inputs  []string        // absolute paths of the files that the conversion reads
	tracked map[string]bool // nil outside Git
	ignored map[string]bool // directories end with a slash

	untracked map[string]bool // likewise
}

// recordCheckout adds the project's directory and the seeds of its volumes to a release, and its untracked files to
// its inputs. A seed is a digest of the files that a volume is filled with once.
func (o *applyOptions) recordCheckout(ctx context.Context, release *state.Release) error {
	dir, err := filepath.Abs(o.projectInput.Dir)
	if err != nil {
		return err
	}

	from := (&builder.Build{Build: compose.Build{Context: dir}}).Origin(ctx)
	release.Project, release.DefaultName = from.Project, o.project.DefaultName && o.git == nil

	k := checkout{dir: dir, inputs: o.inputFiles(dir)}
	if len(o.project.Mounts)+len(o.project.Embedded) > 0 && from.Commit != "" {
		var failures [3]error
		k.tracked, failures[0] = k.list(ctx, "--cached", "--recurse-submodules")
		k.ignored, failures[1] = k.list(ctx, "--others", "--ignored", "--exclude-standard", "--directory")
		k.untracked, failures[2] = k.list(ctx, "--others", "--directory", "--no-empty-directory")
		if err := errors.Join(failures[:]...); err != nil {
			return err
		}
	}
	o.project.Inputs = append(o.project.Inputs, k.mountedInputs(o.project, o.projectInput.Kept)...)

	for _, fill := range o.project.Fills {
		if !isCopy(fill.Volume) {
			release.Files = append(release.Files, k.copiedFiles(fill)...)
		}
	}

	o.checkout = k
	return k.recordSeeds(o.project.Fills, release)
}

// recordSeeds sets the seeds of a release.
func (k checkout) recordSeeds(fills []compose.Fill, release *state.Release) error {
	release.Seeds = map[string]string{}
	for _, fill := range fills {
		if isCopy(fill.Volume) {
			continue
		}

		seed, err := k.seedOf(fill)
		if err != nil {
			return fmt.Errorf("nothing was applied because %s cannot be read: %w", k.relative(fill.Source), err)
		}
		if seed != "" { // a checkout that lacks all files has not changed them
			release.Seeds[fill.Volume] = seed
		}
	}
	return nil
}

// inputFiles returns the Compose files and the files with their variables, which take effect without a mount.
func (o *applyOptions) inputFiles(dir string) []string {
	names := append([]string{filepath.Join(dir, ".env")}, o.projectInput.EnvFiles...)
	for _, f := range o.projectInput.Files {
		names = append(names, f.Name)
	}

	for i := range names {
		names[i], _ = filepath.Abs(names[i]) // it has succeeded for dir
	}
	return names
}

// projectValues returns what accompanies the project's job.
func (o *applyOptions) projectValues() *api.ProjectValues {
	r := o.project
	values := &api.ProjectValues{Inputs: r.Inputs, Values: r.Values, Pull: o.pull, KnowsTraefik: r.KnowsTraefik}
	for _, fill := range r.Fills {
		isSource := func(name string) bool {
			abs, _ := filepath.Abs(inProject(o.projectInput.Dir, name)) // it has succeeded for the directory
			return abs == fill.Source
		}
		if slices.ContainsFunc(o.keepFiles, isSource) {
			values.KeepFiles = append(values.KeepFiles, fill.Volume)
		}

		hidesBuild := func(b compose.Build) bool {
			rel, err := filepath.Rel(fill.Source, b.Context)
			return err == nil && filepath.IsLocal(rel)
		}
		if !o.build.never && slices.ContainsFunc(r.Builds, hidesBuild) {
			values.BuildSources = append(values.BuildSources, fill.Volume)
		}
	}
	return values
}

// list returns the output of `git ls-files`.
func (k checkout) list(ctx context.Context, flags ...string) (map[string]bool, error) {
	args := append([]string{"--no-optional-locks", "-C", k.dir, "ls-files", "-z"}, flags...)
	out, err := exec.CommandContext(ctx, "git", args...).Output()
	if err != nil {
		return nil, fmt.Errorf("nothing was applied because `git ls-files` fails in %s: %w", k.dir, err)
	}

	names := map[string]bool{}
	for name := range strings.SplitSeq(string(out), "\x00") {
		names[name] = true
	}
	return names, nil
}

func (k checkout) relative(name string) string {
	rel, _ := filepath.Rel(k.dir, name) // both are absolute, and on one drive
	return filepath.ToSlash(rel)
}

func (k checkout) ignores(name string) bool { return isListed(k.ignored, name) }

// copiedFiles returns the entries of Release.Files for a volume: its templates' files that every checkout has.
func (k checkout) copiedFiles(fill compose.Fill) (files []string) {
	for _, name := range slices.Sorted(maps.Keys(fill.Copied)) {
		below := name
		if fill.Path != "." {
			below = strings.TrimPrefix(name, fill.Path)
		}
		if k.tracked == nil || k.tracked[path.Join(k.relative(fill.Source), below)] {
			files = append(files, path.Join(fill.Volume, name))
		}
	}
	return files
}

// seedOf returns two digests with a comma between them: of the files that only a fill delivers, and of those of them
// that Git does not ignore. It returns "" if there are none. Files that cannot be read are a container's, and are
// omitted. So are owners and modes, in which checkouts differ.
func (k checkout) seedOf(fill compose.Fill) (string, error) {
	root, err := filepath.EvalSymlinks(fill.Source)
	if errors.Is(err, fs.ErrPermission) {
		return "", nil
	} else if err != nil {
		return "", err
	}

	all, shared, found := sha256.New(), sha256.New(), false
	budgets := map[bool]*int64{false: new(maxHashedBytes), true: new(maxHashedBytes)} // by whether Git ignores a file
	notFiles := []string{".git", ".gitkeep", ".keep", ".gitignore", taskconfig.CopyRecordName}
	err = filepath.WalkDir(root, func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return unlessUnreadable(err)
		}
		if d.IsDir() && d.Name() == ".git" {
			return fs.SkipDir
		}

		rel, _ := filepath.Rel(root, name) // the walk stays below root
		local, inVolume := filepath.Join(fill.Source, rel), path.Join(fill.Path, filepath.ToSlash(rel))
		_, isTemplate := fill.Copied[inVolume]
		if d.IsDir() || isTemplate || slices.Contains(notFiles, d.Name()) || slices.Contains(k.inputs, local) {
			return nil
		}

		content, isIgnored := sha256.New(), k.ignores(k.relative(local))
		if err := hashFile(content, name, d, budgets[isIgnored]); err != nil {
			return unlessUnreadable(err)
		}
		line := fmt.Appendf(nil, "%q %x\n", inVolume, content.Sum(nil))
		found = true
		all.Write(line)
		if !isIgnored {
			shared.Write(line)
		}
		return nil
	})
	if err != nil || !found {
		return "", err
	}
	return fmt.Sprintf("%.8x,%.8x", all.Sum(nil), shared.Sum(nil)), nil
}

// unlessUnreadable drops the errors for files that belong to a container, or that one has just deleted.
func unlessUnreadable(err error) error {
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// hashFile adds the target of a link, or the size of a file. It adds the content too if that fits the budget.
func hashFile(h hash.Hash, name string, d fs.DirEntry, budget *int64) error {
	info, err := d.Info()
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() {
		target, _ := os.Readlink(name) // "" for other kinds of files
		_, err := io.WriteString(h, target)
		return err
	}

	fmt.Fprintln(h, info.Size())
	if info.Size() > *budget {
		return nil
	}
	*budget -= info.Size()

	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close() // read-only

	_, err = io.Copy(h, f)
	return err
}
