package csiplugin

import (
	"log"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/drover-io/drover/internal/testing/ownnet"
	"github.com/drover-io/drover/internal/testing/tier"
)

// sanityEnv holds the path of csi-sanity.
const sanityEnv = "DROVER_TEST_CSI_SANITY"

// TestMain builds csi-sanity, which may need the network, and runs the tests in their own namespaces.
func TestMain(m *testing.M) {
	if os.Getenv(sanityEnv) == "" && !tier.SkipsSlow() {
		build := exec.Command("go", "tool", "-n", "csi-sanity")
		build.Dir, build.Stderr = "testdata/sanity", os.Stderr
		path, err := build.Output()
		if err == nil {
			err = os.Setenv(sanityEnv, strings.TrimSpace(string(path)))
		}
		if err != nil {
			log.Fatal("build csi-sanity: ", err)
		}
	}
	os.Exit(ownnet.Run(m))
}

// TestSanity runs the conformance tests of the Kubernetes CSI project against the plugin on loop devices.
func TestSanity(t *testing.T) {
	tier.Slow(t, "builds csi-sanity")
	control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	if err != nil {
		t.Skip("loop devices need root:", err)
	}
	control.Close()
	dir := t.TempDir()
	l, err := net.Listen("unix", filepath.Join(dir, "csi.sock"))
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	defer l.Close()
	wg.Go(func() { _ = Serve(l, OpenDisk(dir, "/"), Config{NodeID: "n1", Zone: "a", MaxVolumes: 3}) })

	parameters := filepath.Join(dir, "parameters.yaml")
	// expanding it needs no CAP_SYS_RESOURCE
	if err := os.WriteFile(parameters, []byte("fs: xfs\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), os.Getenv(sanityEnv), "-ginkgo.no-color", "-ginkgo.seed=1",
		"-csi.endpoint="+l.Addr().String(), "-csi.testnodevolumeattachlimit", "-csi.testvolumeparameters="+parameters,
		"-csi.mountdir="+filepath.Join(dir, "target"), "-csi.stagingdir="+filepath.Join(dir, "staging"),
		"-csi.testvolumesize="+strconv.Itoa(300*mib), "-csi.testvolumeexpandsize="+strconv.Itoa(320*mib))
	out, err := cmd.CombinedOutput()
	summary := regexp.MustCompile(`(\d+) Passed \| 0 Failed.*`).FindSubmatch(out)
	if err != nil || summary == nil {
		t.Fatalf("csi-sanity: %v\n%s", err, out)
	}
	t.Logf("%s", summary[0])
	if passed, _ := strconv.Atoi(string(summary[1])); passed < 60 { // tests of missing capabilities are skipped
		t.Errorf("only %d tests passed", passed)
	}
}
