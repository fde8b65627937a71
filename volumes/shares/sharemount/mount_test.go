package sharemount

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/testing/ownnet"
	"github.com/drover-io/drover/state/netshare"
)

// TestMain lets the test binary act as the child process, and gives the tests their own network and mounts.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == Command {
		os.Exit(Main())
	}
	os.Exit(ownnet.Run(m))
}

func TestMountCalls(t *testing.T) {
	const restricted = unix.MS_NOSUID | unix.MS_NODEV
	nfs := func(flags uintptr, rest string, versions ...string) (calls []mountCall) {
		for _, v := range versions {
			calls = append(calls, mountCall{"nas:/m", "nfs", "vers=" + v + ",addr=192.0.2.5" + rest,
				restricted | flags})
		}
		return calls
	}
	smb := func(data string) []mountCall { return []mountCall{{"//nas/m", "cifs", data, restricted}} }
	for _, c := range []struct {
		kind, device, o string
		want            []mountCall
	}{
		{"nfs", "nas:/m", "", nfs(0, "", "4.2", "4.1", "4.0", "3")},
		{"nfs4", "nas:/m", "ro,soft,noexec", nfs(unix.MS_RDONLY|unix.MS_NOEXEC, ",soft", "4.2", "4.1", "4.0")},
		{"nfs", "nas:/m", "nfsvers=3,nolock", nfs(0, ",nolock", "3")},
		{"nfs", "nas:/m", "vers=4,minorversion=1", nfs(0, ",minorversion=1", "4")},
		{"cifs", "//nas/m", "guest", append(smb("ip=192.0.2.5,username=guest,password="),
			smb("ip=192.0.2.5,username=,password=")...)},
		{"nfs", "nas:/m", "vers=3,ro,rw", nfs(0, "", "3")},
		{"cifs", "//nas/m", `password=a,,suid,user=corp\ann,seal`,
			smb("seal,ip=192.0.2.5,domain=corp,username=ann,password=a,,suid")},
	} {
		s, err := netshare.ParseDocker(c.kind, c.device, c.o)
		if got := mountCalls(s, netip.MustParseAddr("192.0.2.5")); err != nil || !slices.Equal(got, c.want) {
			t.Errorf("%s %q: got %v, %v, want %v", c.kind, c.o, got, err, c.want)
		}
	}
}

func TestAddressFamilyFollowsTheTransport(t *testing.T) {
	for option, want := range map[string]string{"soft": "ip", "proto=tcp": "ip4", "proto=tcp6": "ip6"} {
		if got := addressFamily(netshare.Share{Options: []string{option}}); got != want {
			t.Errorf("%s: got %s, want %s", option, got, want)
		}
	}
}

func TestSupported(t *testing.T) {
	file := func(text string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(text)} }
	root := fstest.MapFS{"proc/filesystems": file("\text4\nnodev\tnfsd\nnodev\tcifs\n")}
	check := func(kernel string, nfs bool) {
		t.Helper()
		if got := supported(root, "nfs"); got != nfs || !supported(root, "cifs") {
			t.Errorf("%s: nfs is supported = %t, want %t", kernel, got, nfs)
		}
	}
	check("no modules", false)
	root["proc/modules"], root["proc/sys/kernel/osrelease"] = file(""), file("6.1\n")
	check("modules in an unknown place", true)
	root["lib/modules/6.1/modules.dep"] = file("kernel/fs/nfsd/nfsd.ko:\n")
	check("module not installed", false)
	root["lib/modules/6.1/modules.dep"] = file("kernel/fs/nfs/nfs.ko.xz:\n")
	check("module installed", true)
}

func TestConnect(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	port := strconv.Itoa(l.Addr().(*net.TCPAddr).Port)
	s := netshare.Share{Type: netshare.NFS, Server: "127.0.0.1", Options: []string{"port=" + port}}
	if addr, err := connect(s); err != nil || addr.String() != s.Server {
		t.Errorf("got %v, %v", addr, err)
	}
	l.Close()
	if _, err := connect(s); err == nil || err.Error() != "cannot connect to port "+port+": connection refused" {
		t.Errorf("got %v", err)
	}
}

func TestHelperReturnsTheErrorOfTheChild(t *testing.T) {
	var h Helper
	ctx, dir := t.Context(), t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, ""); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(h.Probe(ctx, dir), h.Sync(ctx, dir), h.Unmount(ctx, dir)); err != nil {
		t.Error(err)
	}
	if err := h.Unmount(ctx, dir); !errors.Is(err, unix.EINVAL) {
		t.Errorf("second unmount: got %v, want EINVAL", err)
	}
	want := "cannot connect to port 2049"
	if !Supported(netshare.NFS) {
		want = "the node's kernel has no NFS client"
	}
	err := h.Mount(ctx, netshare.Share{Type: netshare.NFS, Server: "127.0.0.1", Path: "/m"}, dir)
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestHelperKillsAChildThatBlocks(t *testing.T) {
	fifo := t.TempDir() + "/fifo" // opening it blocks
	if err := unix.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	var h Helper
	if err := h.run(t.Context(), request{Op: "sync", Dir: fifo}, 200*time.Millisecond); !errors.Is(err, ErrNoResponse) {
		t.Errorf("got %v, want ErrNoResponse", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if !poll(ctx, func() bool { return !h.reapAbandoned("sync " + fifo) }) {
		t.Error("the child is still running")
	}
	if _, err := unix.Wait4(-1, nil, unix.WNOHANG, nil); !errors.Is(err, unix.ECHILD) {
		t.Errorf("a child is left: %v", err)
	}
}
