//go:build linux

package ospackage

import (
	"bytes"
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

const dpkgDatabase = "/var/lib/dpkg"

// dpkg is the package manager of Debian and Ubuntu.
type dpkg struct{ machine }

// query runs dpkg-query.
func (d dpkg) query(ctx context.Context, args ...string) (string, error) {
	return output(command(ctx, "dpkg-query", append([]string{"--admindir=" + d.path(dpkgDatabase)}, args...)...))
}

// field returns a field of the package's record, or "" if dpkg has no record of it.
func (d dpkg) field(ctx context.Context, field string) (string, error) {
	value, err := d.query(ctx, "--show", "--showformat=${"+field+"}", name)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == 1 {
		return "", nil
	}
	return value, err
}

func (d dpkg) files(ctx context.Context) ([]string, error) {
	status, err := d.field(ctx, "db:Status-Status")
	if err != nil {
		return nil, err
	}
	if slices.Contains([]string{"", "not-installed", "config-files"}, status) {
		return nil, nil
	}

	list, err := d.query(ctx, "--listfiles", name)
	if err != nil {
		return nil, err
	}

	// The other lines describe diversions.
	return slices.DeleteFunc(lines(list), func(line string) bool { return !strings.HasPrefix(line, "/") }), nil
}

func (d dpkg) locks(context.Context) ([]string, error) {
	return []string{d.path(dpkgDatabase + "/lock-frontend"), d.path(dpkgDatabase + "/lock")}, nil
}

func (d dpkg) installCommand(ctx context.Context, file string) *exec.Cmd {
	args := []string{"--force-confdef,confold,downgrade", "--install", file}
	if d.machine != host {
		args = append([]string{"--root=" + d.path("/"), "--log=" + d.path("dpkg.log")}, args...)
	}
	return command(ctx, "dpkg", args...)
}

func (d dpkg) check(ctx context.Context, file string) error {
	fields, err := output(command(ctx, "dpkg-deb", "--show", "--showformat=${Package} ${Architecture}", file))
	if err != nil {
		return err
	}
	native, err := output(command(ctx, "dpkg", "--print-architecture"))
	if err != nil {
		return err
	}
	if err := checkIdentity(fields, native); err != nil {
		return err
	}

	// Decompressing the contents verifies their length and checksum.
	var stderr bytes.Buffer
	unpack := command(ctx, "dpkg-deb", "--fsys-tarfile", file)
	unpack.Stderr = &stderr
	if err := unpack.Run(); err != nil {
		return commandError(unpack, err, stderr.Bytes())
	}

	selection, err := d.field(ctx, "db:Status-Want")
	if err != nil {
		return err
	}
	if selection == "hold" {
		return errors.New("the installed package is on hold; release it with: apt-mark unhold drover")
	}
	return nil
}

// checkIdentity checks the name and architecture of a package file, which fields separates with a space.
func checkIdentity(fields, native string) error {
	pkg, arch, _ := strings.Cut(strings.TrimSpace(fields), " ")
	if pkg != name {
		return fmt.Errorf("the package is named %q, not %q", pkg, name)
	}

	if native = strings.TrimSpace(native); arch != native {
		return fmt.Errorf("the package is for %s, but this machine is %s", arch, native)
	}
	return nil
}

func (d dpkg) save(ctx context.Context, to string) error {
	files, err := d.files(ctx)
	if err != nil {
		return err
	}
	if len(files) == 0 {
		return errors.New("dpkg has not installed the drover package")
	}

	// dpkg leaves a configuration file in place if a package no longer contains it, and remembers its checksum.
	pristine, edited, err := d.conffiles(ctx)
	if err != nil {
		return err
	}
	files = slices.DeleteFunc(files, func(file string) bool { return slices.Contains(edited, file) })

	tree := filepath.Join(filepath.Dir(to), "tree")
	for _, file := range files {
		if err := copyInstalled(d.path(file), filepath.Join(tree, file)); err != nil {
			return err
		}
	}
	if err := d.writeControl(ctx, filepath.Join(tree, "DEBIAN"), pristine); err != nil {
		return err
	}

	_, err = output(command(ctx, "dpkg-deb", "--root-owner-group", "-Zgzip", "-z1", "--build", tree, to))
	return err
}

// conffiles returns the package's configuration files. A deleted file counts as edited.
func (d dpkg) conffiles(ctx context.Context) (pristine, edited []string, err error) {
	list, err := d.field(ctx, "Conffiles")
	if err != nil {
		return nil, nil, err
	}

	for _, line := range lines(list) {
		// A line has a path, a checksum, and a flag if the installed version does not contain the file.
		fields := strings.Fields(line)
		if len(fields) == 2 && hasDigest(d.path(fields[0]), md5.New(), fields[1]) {
			pristine = append(pristine, fields[0])
		} else if len(fields) > 0 {
			edited = append(edited, fields[0])
		}
	}

	return pristine, edited, nil
}

// writeControl writes the package's metadata and scripts to dir.
func (d dpkg) writeControl(ctx context.Context, dir string, conffiles []string) error {
	record, err := d.query(ctx, "--status", name)
	if err != nil {
		return err
	}
	members := map[string]string{"control": controlFile(record)}
	if len(conffiles) > 0 {
		members["conffiles"] = strings.Join(conffiles, "\n") + "\n"
	}

	list, err := d.query(ctx, "--control-list", name)
	if err != nil {
		return err
	}
	for _, member := range lines(list) {
		if member == "md5sums" {
			continue // dpkg computes the checksums of the files that it unpacks
		}
		if members[member], err = d.query(ctx, "--control-show", name, member); err != nil {
			return err
		}
	}

	// dpkg-deb checks the permissions, which must therefore not depend on the umask.
	if err := errors.Join(os.MkdirAll(dir, 0o755), os.Chmod(dir, 0o755)); err != nil {
		return err
	}
	for member, text := range members {
		path := filepath.Join(dir, member)
		if err := errors.Join(os.WriteFile(path, []byte(text), 0o755), os.Chmod(path, 0o755)); err != nil {
			return err
		}
	}
	return nil
}

// controlFile removes the fields that describe an installation from a record of dpkg's database.
func controlFile(record string) string {
	installation := []string{"Status", "Conffiles", "Config-Version", "Triggers-Pending", "Triggers-Awaited"}

	var control strings.Builder
	var field string
	for _, line := range lines(record) {
		if !strings.HasPrefix(line, " ") {
			field, _, _ = strings.Cut(line, ":")
		}
		if !slices.Contains(installation, field) {
			control.WriteString(line + "\n")
		}
	}

	return control.String()
}

// copyInstalled copies a file or an empty directory with its permissions, if it exists.
func copyInstalled(from, to string) error {
	info, err := statInstalled(from)
	if info == nil {
		return err
	}

	if info.IsDir() {
		return errors.Join(os.MkdirAll(to, 0o755), os.Chmod(to, info.Mode().Perm()|0o700))
	}

	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return err
	}
	src, err := os.Open(from)
	if err != nil {
		return err
	}
	defer src.Close()

	dst, err := os.Create(to)
	if err != nil {
		return err
	}
	_, err = io.Copy(dst, src)
	return errors.Join(err, dst.Chmod(info.Mode().Perm()), dst.Close(), os.Chtimes(to, info.ModTime(), info.ModTime()))
}
