package exec

import (
	"errors"
	"maps"
	"os"
	"testing"
)

func TestJavaAttributes(t *testing.T) {
	home, bin := t.TempDir(), t.TempDir()
	if got := javaAttributes(bin); got != nil {
		t.Errorf("got %v without Java", got)
	}
	release := "JAVA_VERSION_DATE=\"2025-04-15\"\nJAVA_VERSION=\"17.0.15\"\n"
	if err := errors.Join(os.Mkdir(home+"/bin", 0o755), os.WriteFile(home+"/bin/java", nil, 0o755),
		os.WriteFile(home+"/release", []byte(release), 0o644), os.Symlink(home+"/bin/java", bin+"/java")); err != nil {
		t.Fatal(err)
	}
	want := map[string]string{"driver.java": "1", "driver.java.version": "17.0.15"}
	if got := javaAttributes(home + ":" + bin); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
