package wording

import (
	"os/exec"
	"testing"
)

func TestShellPassesEachNameAsOneArgument(t *testing.T) {
	for name, want := range map[string]string{
		"web":            "job|why|web|--namespace|shop|",
		"web;echo ran":   "job|why|web;echo ran|--namespace|shop|",
		"it's $(echo a)": "job|why|it's $(echo a)|--namespace|shop|",
		`*\`:             `job|why|*\|--namespace|shop|`,
		"--address=x":    "job|why|--namespace|shop|--|--address=x|",
	} {
		line := Command("job why", "shop", name)
		got, err := exec.Command("sh", "-c", `drover() { printf '%s|' "$@"; }; `+line).Output()
		if err != nil || string(got) != want {
			t.Errorf("%s passes %q, %v; want %q", line, got, err, want)
		}
	}
}
