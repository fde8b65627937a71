package job

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

func TestSplitCommand(t *testing.T) {
	for line, want := range map[string]string{
		"app -- work --name x": "[app] &[work --name x]",
		"--name a -- work now": "[] &[work now]",
		"app -- work":          "[app] &[work]",
		"--name a -- nginx":    "[nginx] <nil>",
		"--name a --":          "[] <nil>",
		"app --":               "[app] <nil>",
		"--name a -- app:2":    "[app:2] <nil>",
		"-- app":               "[app] <nil>",
	} {
		f := pflag.NewFlagSet("", pflag.ContinueOnError)
		f.String("name", "", "")
		if err := f.Parse(strings.Fields(line)); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(splitCommand(f, f.Args())); got != want {
			t.Errorf("%s: got %s, want %s", line, got, want)
		}
	}
}

func TestInBuildContext(t *testing.T) {
	dir := t.TempDir()
	for ignored, want := range map[string]bool{
		"": true, ".env": true, "*\n!conf": true, "**/.env*\r\n": false, "/conf/": false, "conf/*.env": false,
		"conf/**": false, "**.env": false, "\ufeffconf": false, "conf\n!conf/**/.env": true, "#conf": true, "[": true,
	} {
		if err := os.WriteFile(filepath.Join(dir, ".dockerignore"), []byte(ignored), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := inBuildContext(dir, filepath.Join(dir, "conf", ".env")); got != want {
			t.Errorf("%q: got %t", ignored, got)
		}
	}
}
