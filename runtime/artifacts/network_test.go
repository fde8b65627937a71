package artifacts_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/artifacts"
	"github.com/drover-io/drover/runtime/netguard"
	"github.com/drover-io/drover/state"
)

func TestConfinedDownloadsDoNotReachTheNode(t *testing.T) {
	need.Root(t)
	need.Program(t, "git")
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("the node received a request for %s", r.URL)
	}))
	defer server.Close()

	pod := exec.CommandContext(t.Context(), "sleep", "600")
	pod.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	if err := pod.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = pod.Wait() })
	netNS := fmt.Sprintf("/proc/%d/ns/net", pod.Process.Pid)

	for _, tt := range []struct{ netNS, source, want string }{
		{"", server.URL + "/file", netguard.ErrInternal.Error()},
		{"", "git::" + server.URL + "/repo", `mode = "bridge"`},
		{netNS, server.URL + "/file", "network is unreachable"},
		{netNS, "git::" + server.URL + "/repo", "unable to access"},
	} {
		dir := t.TempDir()
		if err := os.Chown(dir, runtime.DownloadUser, runtime.DownloadUser); err != nil {
			t.Fatal(err)
		}

		ctx := netguard.NewContext(t.Context(), &netguard.Guard{NetNS: tt.netNS, ResolvConf: "nameserver 127.0.0.1\n"})
		err := artifacts.NewBudget().Get(ctx, dir, runtime.Download{Source: tt.source, Mode: state.ArtifactAny})
		if err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%+v: got %v", tt, err)
		}
	}
}
