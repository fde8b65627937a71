package released

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// The commits of released versions.
const (
	Level2 = "dc63e9f"   // feature level 2; supports only open clusters
	Level3 = "3c37025c"  // feature level 3
	Level4 = "2406dcca"  // feature level 4
	Level5 = "bd5e0782"  // feature level 5
	Level6 = "1b5315fa"  // feature level 6
	Level7 = "6b5ec361a" // feature level 7
)

// All returns the commits of all released versions, oldest first.
func All() []string { return []string{Level2, Level3, Level4, Level5, Level6, Level7} }

// Binary returns the path of a released binary, dir/drover-<commit>, and builds it from git if it does not exist. The
// working directory must be in the repository.
func Binary(ctx context.Context, dir, commit string) (string, error) {
	path, err := filepath.Abs(filepath.Join(dir, "drover-"+commit))
	if err != nil {
		return "", err
	}
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	const script = `set -e
src=$(mktemp -d)
trap 'rm -rf "$src"' EXIT
git -C "$(git rev-parse --show-toplevel)" archive "$1" | tar -x -C "$src"
mkdir -p "$(dirname "$2")"
cd "$src"
CGO_ENABLED=0 go build -buildvcs=false -trimpath -ldflags "-s -w -X main.version=$1" -o "$2.tmp" ./cmd/drover
mv "$2.tmp" "$2"`
	if err := exec.CommandContext(ctx, "git", "cat-file", "-e", commit+"^{commit}").Run(); err != nil {
		return "", fmt.Errorf("the released commit %s is not in this repository: get it with `git fetch --unshallow`, "+
			"or put its binary at %s", commit, path)
	}
	if out, err := exec.CommandContext(ctx, "bash", "-c", script, "bash", commit, path).CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the released commit %s: %w\n%s", commit, err, out)
	}
	return path, nil
}
