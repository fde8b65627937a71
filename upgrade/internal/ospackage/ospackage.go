//go:build linux

package ospackage

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
)

// name is the name of the package.
const name = "drover"

// tool is a package manager. The paths of package files are absolute.
type tool interface {
	// files returns the paths that the installed package owns, or none if it is not installed.
	files(ctx context.Context) ([]string, error)
	save(ctx context.Context, to string) error
	check(ctx context.Context, file string) error
	// locks returns the files that are locked while the package database is being changed.
	locks(ctx context.Context) ([]string, error)
	installCommand(ctx context.Context, file string) *exec.Cmd
}

// machine is the root directory of a system. Tests use a private one.
type machine string

const host machine = "/"

// Owner returns "deb" or "rpm" if the installed drover package owns the file at path, and "" otherwise. It follows
// symbolic links. A machine without dpkg and rpm is not an error.
func Owner(ctx context.Context, path string) (format string, err error) {
	return host.owner(ctx, path)
}

// Save writes a package file that reinstalls the installed version, built from the installed files and scripts.
//
// The package does not contain edited configuration files. The package manager would record their contents as the
// defaults, and then replace them at the next upgrade.
func Save(ctx context.Context, format, to string) error {
	return host.save(ctx, format, to)
}

// Check verifies that file is an intact drover package for this machine, and that the installed package is not on hold.
// It changes nothing.
func Check(ctx context.Context, format, file string) error {
	return host.check(ctx, format, file)
}

// Install installs a package file of any version without prompting, and keeps edited configuration files. It sets
// DROVER_NO_RESTART=1, so the package's scripts neither stop nor restart the agent.
//
// Install waits for the package manager's lock until ctx ends. An installation that has started gets two more minutes
// to finish, because an interruption would leave the package half installed.
func Install(ctx context.Context, format, file string) error {
	return host.install(ctx, format, file)
}

// path returns the location of one of the machine's files.
func (m machine) path(name string) string { return filepath.Join(string(m), name) }

func (m machine) tool(format string) (tool, error) {
	switch format {
	case "deb":
		return dpkg{m}, nil
	case "rpm":
		return rpm{m}, nil
	}
	return nil, fmt.Errorf("unknown package format %q; the formats are deb and rpm", format)
}

func (m machine) owner(ctx context.Context, path string) (string, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	path = resolve(path)

	for _, format := range []string{"deb", "rpm"} {
		t, err := m.tool(format)
		if err != nil {
			return "", err
		}

		files, err := t.files(ctx)
		if err != nil && !errors.Is(err, exec.ErrNotFound) {
			return "", fmt.Errorf("list the files of the %s package: %w", format, err)
		}
		for _, file := range files {
			if resolve(m.path(file)) == path {
				return format, nil
			}
		}
	}

	return "", nil
}

// resolve follows the symbolic links in path, if it exists.
func resolve(path string) string {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		return target
	}
	return path
}

func (m machine) save(ctx context.Context, format, to string) error {
	t, err := m.tool(format)
	if err != nil {
		return err
	}
	if to, err = filepath.Abs(to); err != nil {
		return err
	}

	dir, err := os.MkdirTemp(filepath.Dir(to), ".package-")
	if err != nil {
		return fmt.Errorf("save the installed package: %w", err)
	}
	defer os.RemoveAll(dir)

	partial := filepath.Join(dir, name+"."+format)
	if err := t.save(ctx, partial); err != nil {
		return fmt.Errorf("save the installed package: %w", err)
	}

	// A rollback may need the file after a power failure.
	return errors.Join(flush(partial), os.Rename(partial, to), flush(filepath.Dir(to)))
}

// flush writes a file or directory to the disk.
func flush(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()

	return f.Sync()
}

func (m machine) check(ctx context.Context, format, file string) error {
	t, err := m.tool(format)
	if err != nil {
		return err
	}
	if file, err = filepath.Abs(file); err != nil {
		return err
	}

	if err := t.check(ctx, file); err != nil {
		return fmt.Errorf("check package %s: %w", filepath.Base(file), err)
	}
	return nil
}

func (m machine) install(ctx context.Context, format, file string) error {
	t, err := m.tool(format)
	if err != nil {
		return err
	}
	if file, err = filepath.Abs(file); err != nil {
		return err
	}

	if err := installWhenUnlocked(ctx, t, file); err != nil {
		return fmt.Errorf("install package %s: %w", filepath.Base(file), err)
	}
	return nil
}

// statInstalled describes a file or directory of the installed package. It returns nil if the file is missing, as
// manual pages are on minimal systems. Drover's packages contain no symbolic links, so it follows the operator's.
func statInstalled(path string) (fs.FileInfo, error) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return info, err
}

// hasDigest reports whether a file exists and has the given hexadecimal digest.
func hasDigest(path string, h hash.Hash, digest string) bool {
	text, err := os.ReadFile(path)
	if err != nil {
		return false
	}

	h.Write(text)
	return hex.EncodeToString(h.Sum(nil)) == digest
}
