//go:build linux

package ospackage

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/google/rpmpack"
)

// fileFlagsTag is RPMTAG_FILEFLAGS, the header entry with the type of each file.
const fileFlagsTag = 1037

// versionLock matches the package's entry in the lock lists of dnf 4, dnf 5 and zypper.
var versionLock = regexp.MustCompile(`(?m)^((\d+:)?drover-\d|name *= *"drover"|solvable_name: *drover$)`)

// rpm is the package manager of Fedora, Red Hat and SUSE.
type rpm struct{ machine }

func (r rpm) command(ctx context.Context, args ...string) *exec.Cmd {
	return command(ctx, "rpm", append([]string{"--root", r.path("/")}, args...)...)
}

// macro returns the value of one of rpm's settings.
func (r rpm) macro(ctx context.Context, macro string) (string, error) {
	value, err := output(r.command(ctx, "--eval", "%{"+macro+"}"))
	return strings.TrimSpace(value), err
}

// query formats the record of the installed package. It returns "" if the package is not installed.
func (r rpm) query(ctx context.Context, format string) (string, error) {
	// With --all, a package that is not installed is not an error.
	return output(r.command(ctx, "--query", "--all", "--queryformat", format, name))
}

func (r rpm) files(ctx context.Context) ([]string, error) {
	// On a machine that has rpm but does not use it, a query would create the database.
	database, err := r.macro(ctx, "_dbpath")
	if err != nil {
		return nil, err
	}
	if _, err := os.Stat(r.path(database)); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}

	list, err := r.query(ctx, `[%{FILENAMES}\n]`)
	return lines(list), err
}

func (r rpm) locks(ctx context.Context) ([]string, error) {
	lock, err := r.macro(ctx, "_rpmlock_path")
	return []string{r.path(lock)}, err
}

func (r rpm) installCommand(ctx context.Context, file string) *exec.Cmd {
	// --force permits older versions and the same version, and --nomanifest keeps rpm from reading a file that is not a
	// package as a list of packages.
	return r.command(ctx, "--upgrade", "--force", "--nomanifest", file)
}

func (r rpm) check(ctx context.Context, file string) error {
	if _, err := output(r.command(ctx, "--checksig", "--nosignature", file)); err != nil {
		return err
	}

	fields, err := output(r.command(ctx, "--query", "--nomanifest", "--queryformat", "%{NAME} %{ARCH}", "-p", file))
	if err != nil {
		return err
	}
	native, err := r.macro(ctx, "_arch")
	if err != nil {
		return err
	}
	if err := checkIdentity(fields, native); err != nil {
		return err
	}

	// rpm has no holds of its own.
	for _, list := range []string{
		"/etc/dnf/plugins/versionlock.list", "/etc/yum/pluginconf.d/versionlock.list", "/etc/dnf/versionlock.toml",
		"/etc/zypp/locks",
	} {
		if text, err := os.ReadFile(r.path(list)); err == nil && versionLock.Match(text) {
			return fmt.Errorf("the installed package is on hold; remove its lock from %s", list)
		}
	}
	return nil
}

func (r rpm) save(ctx context.Context, to string) error {
	pkg, err := r.header(ctx)
	if err != nil {
		return err
	}
	if err := r.addFiles(ctx, pkg); err != nil {
		return err
	}

	f, err := os.Create(to)
	if err != nil {
		return err
	}
	return errors.Join(pkg.Write(f), f.Close())
}

// tags returns the given tags of the installed package. A tag that it lacks is empty.
func (r rpm) tags(ctx context.Context, names ...string) (map[string]string, error) {
	const separator = "\x1f"

	var format strings.Builder
	for _, tag := range names {
		fmt.Fprintf(&format, "%%|%s?{%%{%s}}|%s", tag, tag, separator)
	}
	record, err := r.query(ctx, format.String())
	if err != nil {
		return nil, err
	}

	values := strings.Split(record, separator)
	if len(values) != len(names)+1 {
		return nil, fmt.Errorf("rpm lists %d installed drover packages, not one", len(values)/len(names))
	}

	tags := map[string]string{}
	for i, tag := range names {
		tags[tag] = values[i]
	}
	return tags, nil
}

// header returns a package with the metadata and scripts of the installed one, and no files.
func (r rpm) header(ctx context.Context) (*rpmpack.RPM, error) {
	tags, err := r.tags(ctx, "VERSION", "RELEASE", "EPOCH", "ARCH", "SUMMARY", "DESCRIPTION", "LICENSE", "PACKAGER",
		"PRETRANS", "PREIN", "POSTIN", "PREUN", "POSTUN", "POSTTRANS")
	if err != nil {
		return nil, err
	}

	meta := rpmpack.RPMMetaData{
		Name: name, Version: tags["VERSION"], Release: tags["RELEASE"], Epoch: rpmpack.NoEpoch, Arch: tags["ARCH"],
		Summary: tags["SUMMARY"], Description: tags["DESCRIPTION"], Licence: tags["LICENSE"],
		Packager: tags["PACKAGER"], Compressor: "gzip:1",
	}
	if epoch, err := strconv.ParseUint(tags["EPOCH"], 10, 32); err == nil {
		meta.Epoch = uint32(epoch)
	}

	// Without its recommendations, `dnf autoremove` would remove the programs that the agent runs.
	recommends, err := r.query(ctx, `[%{RECOMMENDNEVRS}\n]`)
	if err != nil {
		return nil, err
	}
	for _, relation := range lines(recommends) {
		if err := meta.Recommends.Set(relation); err != nil {
			return nil, err
		}
	}

	pkg, err := rpmpack.NewRPM(meta)
	if err != nil {
		return nil, err
	}
	pkg.AddPretrans(tags["PRETRANS"])
	pkg.AddPrein(tags["PREIN"])
	pkg.AddPostin(tags["POSTIN"])
	pkg.AddPreun(tags["PREUN"])
	pkg.AddPostun(tags["POSTUN"])
	pkg.AddPosttrans(tags["POSTTRANS"])

	return pkg, nil
}

// addFiles adds the files of the installed package to pkg.
func (r rpm) addFiles(ctx context.Context, pkg *rpmpack.RPM) error {
	list, err := r.query(ctx, `[%{FILEFLAGS}:%{FILEDIGESTS}:%{FILENAMES}\n]`)
	if err != nil {
		return err
	}

	types := map[string]rpmpack.FileType{}
	for _, line := range lines(list) {
		flags, rest, _ := strings.Cut(line, ":")
		digest, path, _ := strings.Cut(rest, ":")
		number, err := strconv.ParseInt(flags, 10, 32)
		if err != nil {
			return fmt.Errorf("parse rpm's list of files: %w", err)
		}
		kind := rpmpack.FileType(number)

		if kind&rpmpack.ConfigFile != 0 && !hasDigest(r.path(path), sha256.New(), digest) {
			pkg.AddFile(editedConfig(path))
			types[path] = kind | rpmpack.GhostFile
			continue
		}

		file, err := r.readFile(path)
		if err != nil {
			return err
		}
		if file != nil {
			pkg.AddFile(*file)
			types[path] = kind &^ rpmpack.GhostFile
		}
	}

	// rpmpack omits the contents of a ghost file only if it has no other flag, so the flags are set separately.
	var flags []uint32
	for _, path := range slices.Sorted(maps.Keys(types)) {
		flags = append(flags, uint32(types[path]))
	}
	pkg.AddCustomTag(fileFlagsTag, rpmpack.EntryUint32(flags))

	return nil
}

// editedConfig returns a ghost file, which the package owns but does not install. If the package did not own the file,
// rpm would rename it. The body only gives it a digest that no real configuration has.
func editedConfig(path string) rpmpack.RPMFile {
	return rpmpack.RPMFile{
		Name: path, Body: []byte{0}, Mode: 0o644, Owner: "root", Group: "root", Type: rpmpack.GhostFile,
	}
}

// readFile reads a file or directory of the installed package. It returns nil if the file is missing.
func (r rpm) readFile(path string) (*rpmpack.RPMFile, error) {
	const directoryMode = 0o40000

	info, err := statInstalled(r.path(path))
	if info == nil {
		return nil, err
	}

	file := &rpmpack.RPMFile{
		Name: path, Mode: uint(info.Mode().Perm()), Owner: "root", Group: "root", MTime: uint32(info.ModTime().Unix()),
	}
	if info.IsDir() {
		file.Mode |= directoryMode
		return file, nil
	}

	file.Body, err = os.ReadFile(r.path(path))
	return file, err
}
