package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestExamples checks that every configuration in dist loads without errors or warnings and matches its file name.
func TestExamples(t *testing.T) {
	files, err := filepath.Glob("../dist/examples/*.hcl")
	if err != nil || len(files) < 4 {
		t.Fatalf("%v, %v", files, err)
	}
	for _, path := range append(files, "../dist/drover.hcl") {
		c, warnings, err := Load(Sources{Files: []string{path}, Host: func() (string, error) { return "host", nil }})
		c.Secure = c.JoinTokenFile != "" || path == "../dist/drover.hcl" // meant for `drover up`
		if err == nil {
			err = c.Validate()
		}
		if err != nil || len(warnings) > 0 || len(c.Warnings()) > 0 {
			t.Errorf("%s: %v %v %v", path, err, warnings, c.Warnings())
			continue
		}
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasPrefix(string(data), "# ") {
			t.Errorf("%s does not start with a comment that describes it", path)
		}
		switch name := filepath.Base(path); {
		case strings.Contains(name, "server") &&
			(!c.Server.Enabled || c.Client.Enabled || c.Server.BootstrapExpect != 3):
			t.Errorf("%s is not a server-only configuration", path)
		case name == "client.hcl" && (c.Server.Enabled || !c.Client.Enabled || len(c.Server.RetryJoin) != 3):
			t.Errorf("%s is not a client-only configuration", path)
		case name == "production-server.hcl" && (c.Server.Snapshots.Interval == 0 || c.JoinTokenFile == "" ||
			!c.LogJSON):
			t.Errorf("%s lacks scheduled snapshots, a join token file or JSON logs", path)
		}
	}
}
