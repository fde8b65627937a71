package main

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"

	"github.com/drover-io/drover/e2e/released/record/probe"
)

const (
	recorder   = "e2e/released/record"
	recordings = "state/testdata/replay"

	// unoptimized halves the time to compile code that runs only once.
	unoptimized = "-gcflags=github.com/drover-io/drover/...=-N -l -dwarf=false"
)

// sources are the tests whose logs are captured.
var sources = []struct {
	dir, run string
	limit    int // entries from each test function
}{
	{"state", "^Test", 500},
	{"sched", "^TestStories$|Snapshot", 20_000},
	{"sched/internal/histories", "^TestShortHistories$/^snapshots$", 20_000},
	{"apiserver", "^TestRevertData", 5_000},
}

func main() {
	tests := flag.String("tests", "", "the `commit` whose tests supply the logs (default: the release)")
	work := flag.String("work", "", "keep temporary files in this `directory`, and reuse the logs captured there")
	flag.Parse()
	if flag.NArg() != 1 {
		fmt.Fprintln(os.Stderr, "usage: go run ./"+recorder+" [-tests COMMIT] [-work DIRECTORY] COMMIT")
		os.Exit(2)
	}

	release := flag.Arg(0)
	if err := run(release, cmp.Or(*tests, release), *work); err != nil {
		fmt.Fprintf(os.Stderr, "record %s: %v\n", release, err)
		os.Exit(1)
	}
}

func run(release, tests, work string) error {
	if work == "" {
		temporary, err := os.MkdirTemp("", "record-")
		if err != nil {
			return err
		}
		defer func() { _ = os.RemoveAll(temporary) }()
		work = temporary
	}
	work, err := filepath.Abs(work)
	if err != nil {
		return err
	}

	captures, err := capture(tests, filepath.Join(work, "tests-"+tests))
	if err != nil {
		return err
	}
	text, err := choose(release, filepath.Join(work, "release-"+release), captures)
	if err != nil {
		return err
	}
	return writeCompressed(filepath.Join(recordings, release+".log.gz"), text)
}

// capture runs the tests of a commit in dir, and returns the files with the commands that they applied.
func capture(commit, dir string) (files []string, err error) {
	tree := filepath.Join(dir, "tree")
	if err := export(commit, tree); err != nil {
		return nil, err
	}
	if err := addCaptureHook(filepath.Join(tree, "state")); err != nil {
		return nil, err
	}

	for _, source := range sources {
		name := filepath.Base(source.dir)
		file := filepath.Join(dir, name+".json")
		files = append(files, file)
		if _, err := os.Stat(file); err == nil {
			continue
		}

		if _, err := os.Stat(filepath.Join(tree, source.dir)); err != nil && source.dir == "apiserver" {
			source.dir = "api/server" // its path in older commits
		}

		binary := filepath.Join(dir, name+".test")
		build := command(tree, "go", "test", "-c", "-vet=off", unoptimized, "-o", binary, "./"+source.dir)
		if err := build.Run(); err != nil {
			return nil, fmt.Errorf("build the tests of %s: %w", source.dir, err)
		}

		test := command(filepath.Join(tree, source.dir), binary, "-test.short", "-test.run="+source.run)
		test.Env = append(os.Environ(), "RAPID_SEED=1", "RAPID_CHECKS=25", "GOGC=400",
			probe.FileVariable+"="+file+".tmp", probe.LimitVariable+"="+strconv.Itoa(source.limit))
		// A test that limits time or allocations can fail because of the capture. Its log is still valid input.
		if err := test.Run(); err != nil && test.ProcessState.ExitCode() != 1 {
			return nil, fmt.Errorf("run the tests of %s: %w", source.dir, err)
		}
		if err := os.Rename(file+".tmp", file); err != nil {
			return nil, err
		}
	}
	return files, nil
}

// choose runs the program of that name with the state machine of a release, and returns the recording.
func choose(release, tree string, captures []string) ([]byte, error) {
	if err := export(release, tree); err != nil {
		return nil, err
	}
	if err := instrument(filepath.Join(tree, "state"), filepath.Join(tree, "level-checks.json")); err != nil {
		return nil, err
	}

	args := []string{"run", unoptimized, "./" + recorder + "/choose",
		"level-checks.json", recorder + "/testdata/scenarios.txt"}
	var text bytes.Buffer
	cmd := command(tree, "go", append(args, captures...)...)
	cmd.Stdout = &text
	if err := cmd.Run(); err != nil {
		return nil, fmt.Errorf("choose logs: %w", err)
	}
	return text.Bytes(), nil
}

// export replaces tree with the files of a commit, and with the working directory's version of the recorder.
func export(commit, tree string) error {
	const script = `set -eo pipefail
commit=$1 tree=$2
shift 2
rm -rf "$tree"
mkdir -p "$tree"
git archive "$commit" | tar -x -C "$tree"
(cd "$tree" && rm -rf "$@")
tar -c "$@" | tar -x -C "$tree"`

	err := command(".", "bash", "-c", script, "bash", commit, tree, recorder, "internal/testing/replay").Run()
	if err != nil {
		return fmt.Errorf("export commit %s; run this from the root of a clone that has it: %w", commit, err)
	}
	return nil
}

func command(dir, name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Dir = dir
	cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
	return cmd
}

func writeCompressed(path string, text []byte) error {
	var file bytes.Buffer
	zip, err := gzip.NewWriterLevel(&file, gzip.BestCompression)
	if err != nil {
		return err
	}
	_, err = zip.Write(text)
	if err := errors.Join(err, zip.Close(), os.MkdirAll(filepath.Dir(path), 0o755)); err != nil {
		return err
	}

	fmt.Printf("%s: %d bytes\n", path, file.Len())
	return os.WriteFile(path, file.Bytes(), 0o644)
}
