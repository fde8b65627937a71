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
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/state"
)

// A writable path is copied into its volume once, because its services own the files from then on. Each release
// records the seed, a digest of those files, so that an edit which would not arrive is refused.

// maxHashedBytes limits the contents that an apply reads of one path, which may be a media library. Of further files,
// only names and sizes count.
const maxHashedBytes int64 = 256 << 20

// checkout is the directory of a Compose project. Its paths are relative to it, with forward slashes.
type checkout struct {
	dir     string
	inputs  []string        // absolute paths of the files that the conversion reads
	tracked map[string]bool // nil outside Git
	ignored map[string]bool // directories end with a slash
}

// recordCheckout adds the project's directory and the seeds of its volumes to a release.
func (o *applyOptions) recordCheckout(ctx context.Context, c *api.Client, release *state.Release) error {
	dir, err := filepath.Abs(o.projectInput.Dir)
	if err != nil {
		return err
	}

	from := (&builder.Build{Build: compose.Build{Context: dir}}).Origin(ctx)
	release.Project, release.DefaultName = from.Project, o.project.DefaultName && o.git == nil
	release.Seeds = map[string]string{}
	maps.Copy(release.Seeds, o.storedRelease.Seeds)

	k := checkout{dir: dir, inputs: o.inputFiles(dir)}
	if len(o.project.Fills) > 0 && from.Commit != "" {
		var trackedErr, ignoredErr error
		k.tracked, trackedErr = k.list(ctx, "--cached", "--recurse-submodules")
		k.ignored, ignoredErr = k.list(ctx, "--others", "--ignored", "--exclude-standard", "--directory")
		if err := errors.Join(trackedErr, ignoredErr); err != nil {
			return err
		}
	}

	for _, fill := range o.project.Fills {
		if isCopy(fill.Volume) {
			continue
		}
		release.Files = append(release.Files, k.copiedFiles(fill)...)

		seed, err := k.seedOf(fill)
		if err != nil {
			return fmt.Errorf("nothing was applied because %s cannot be read: %w", k.relative(fill.Source), err)
		}

		// A checkout that lacks all files, or just those that Git ignores, has not changed them.
		all, _, _ := strings.Cut(seed, ",")
		earlier := strings.Split(o.storedRelease.Seeds[fill.Volume], ",")
		if seed == "" || (all != earlier[0] && slices.Contains(earlier, all)) {
			continue
		}

		if all != earlier[0] && o.isEdit(fill) {
			if err := o.checkUnfilled(ctx, c, fill.Volume, k.relative(fill.Source)); err != nil {
				return err
			}
		}
		release.Seeds[fill.Volume] = seed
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

// isEdit reports whether files that lack a matching seed count as changed.
func (o *applyOptions) isEdit(fill compose.Fill) bool {
	isKept := func(name string) bool {
		inProject, _ := filepath.Abs(filepath.Join(o.projectInput.Dir, name)) // it has succeeded for the directory
		return inProject == fill.Source || filepath.Clean(name) == fill.Source
	}
	if slices.ContainsFunc(o.keepFiles, isKept) {
		return false
	}

	// The previous release would have recorded the files if the path had had any.
	isVolume := func(use state.VolumeUse) bool { return use.Name == fill.Volume }
	wasEmpty := o.storedRelease.Project.Path != "" && slices.ContainsFunc(o.storedProject.VolumeUses(), isVolume)

	// Without any record, the files may be those of the volume. That is not assumed for the source of a build.
	hidesBuild := !o.build.never && slices.ContainsFunc(o.project.Builds, func(b compose.Build) bool {
		rel, err := filepath.Rel(fill.Source, b.Context)
		return err == nil && filepath.IsLocal(rel)
	})
	return o.storedRelease.Seeds[fill.Volume] != "" || wasEmpty || hidesBuild
}

// checkUnfilled refuses the edit of a path unless this apply fills its volume.
func (o *applyOptions) checkUnfilled(ctx context.Context, c *api.Client, volume, name string) error {
	v, err := filler{c: c, job: o.projectJob}.volume(ctx, volume)
	if err != nil || v == nil || v.Unfilled || v.Status == api.VolumeDeleting {
		return err
	}

	flag := "--keep-files " + wording.ShellQuote(name)
	keep := "add " + flag
	if o.git != nil {
		keep = "follow with `-- " + flag + "`"
	}
	return fmt.Errorf("nothing was applied because the files in %s have changed, and would not reach volume %q, which "+
		"is filled only once\n"+
		"  If the services only read them, add :ro to the mounts, and each apply delivers them\n"+
		"  If the image has the same code, remove the mount at %s, which hides that\n"+
		"  To keep the volume's files, or after you have copied the changes with `drover cp`, %s",
		name, volume, o.mountedTargets(volume), keep)
}

// mountedTargets lists the places where the project mounts a volume.
func (o *applyOptions) mountedTargets(volume string) string {
	var targets []string
	for _, g := range o.projectJob.TaskGroups {
		for _, t := range g.Tasks {
			for _, m := range t.VolumeMounts {
				if g.Volumes[m.Volume].Source == volume && !slices.Contains(targets, m.Destination) {
					targets = append(targets, m.Destination)
				}
			}
		}
	}
	return strings.Join(targets, ", ")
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

func (k checkout) ignores(name string) bool {
	for ; name != "."; name = path.Dir(name) {
		if k.ignored[name] || k.ignored[name+"/"] {
			return true
		}
	}
	return false
}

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
