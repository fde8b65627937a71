package restic

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"time"
)

// The causes of a failure.
var (
	ErrNotInstalled = errors.New("restic 0.14 or later is not installed")
	ErrNoRepository = errors.New("the repository does not exist")
	ErrPassword     = errors.New("the password does not open the repository")
	ErrLocked       = errors.New("the repository is locked")
	ErrDamaged      = errors.New("the repository is damaged")
	ErrIncomplete   = errors.New("some files could not be read")
	ErrNoSpace      = errors.New("the local disk is full")
)

// IsDamage reports whether what is stored has caused an error, provided that the password is right.
func IsDamage(err error) bool {
	return errors.Is(err, ErrDamaged) || errors.Is(err, ErrPassword) || errors.Is(err, ErrNoRepository)
}

// Program is an installation of restic.
type Program struct {
	Path    string
	Version string // such as "0.14.0"

	major, minor int
}

// Find returns the restic in $PATH, or ErrNotInstalled.
func Find() (Program, error) { return new(Finder).Find() }

// Finder looks for restic repeatedly. The zero value is ready for concurrent use.
type Finder struct {
	mu      sync.Mutex
	file    os.FileInfo
	program Program
}

// Find is like the function Find, but starts the program only if its file has changed.
func (f *Finder) Find() (Program, error) {
	path, err := exec.LookPath("restic")
	if err != nil {
		return Program{}, fmt.Errorf("%w; install the package restic", ErrNotInstalled)
	}
	file, err := os.Stat(path)
	if err != nil {
		return Program{}, fmt.Errorf("%w: %v", ErrNotInstalled, err)
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	if f.program.Path != path || !os.SameFile(f.file, file) || !f.file.ModTime().Equal(file.ModTime()) {
		p, err := identify(path)
		if err != nil {
			return Program{}, fmt.Errorf("%w: run `%s version`: %v", ErrNotInstalled, path, err)
		}
		f.file, f.program = file, p
	}

	if !f.program.atLeast(14) {
		return Program{}, fmt.Errorf("%w: %s is version %s; upgrade it", ErrNotInstalled, path, f.program.Version)
	}
	return f.program, nil
}

func identify(path string) (Program, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, path, "version")
	cmd.Env, cmd.WaitDelay = baseEnv(), waitDelay
	out, err := cmd.Output()
	if err != nil {
		return Program{}, err
	}

	p := Program{Path: path}
	if _, err := fmt.Sscanf(string(out), "restic %s", &p.Version); err != nil {
		return Program{}, err
	}
	_, err = fmt.Sscanf(p.Version, "%d.%d", &p.major, &p.minor)
	return p, err
}

// baseEnv has only what a wrapper script needs.
func baseEnv() []string { return []string{"PATH=" + os.Getenv("PATH")} }

func (p Program) atLeast(minor int) bool { return p.major > 0 || p.minor >= minor }

// Sparse reports whether a restore keeps the holes of files.
func (p Program) Sparse() bool { return p.atLeast(15) }
