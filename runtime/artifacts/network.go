package artifacts

import (
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"os"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/netguard"
)

// order is the input of the download process.
type order struct {
	runtime.Download
	Guard *netguard.Guard // set if the download is confined but uses the node's network

	Confined bool // its namespace may not use the host network
	Unpack   bool // an earlier process has fetched the archive
}

// usesPodNetwork reports whether a download can be confined by making it from its allocation's network namespace.
func usesPodNetwork(g *netguard.Guard) bool {
	if g == nil || g.NetNS == "" || os.Geteuid() != 0 {
		return false
	}

	for _, scheme := range []string{"http", "https"} {
		// The download reports an invalid proxy.
		proxy, _ := http.ProxyFromEnvironment(&http.Request{URL: &url.URL{Scheme: scheme, Host: "host.invalid"}})
		if proxy == nil {
			continue
		}
		if ip, _ := netip.ParseAddr(proxy.Hostname()); ip.IsLoopback() || proxy.Hostname() == "localhost" {
			return false
		}
	}
	return true
}

// joinNetwork moves the calling thread into a network namespace, and replaces the DNS configuration in its private
// mount namespace.
func joinNetwork(netNS, resolvConf string) error {
	if err := netguard.Join(netNS); err != nil {
		return fmt.Errorf("join the allocation's network: %w", err)
	}
	if resolvConf == "" {
		return nil
	}

	const name = "resolv.conf"
	err := errors.Join(os.WriteFile(name, []byte(resolvConf), 0o644), os.Chmod(name, 0o644))
	if err == nil {
		err = unix.Mount(name, "/etc/resolv.conf", "", unix.MS_BIND, "")
	}
	if err != nil && !errors.Is(err, unix.ENOENT) { // a node without the file has no DNS
		return fmt.Errorf("use the allocation's DNS configuration: %w", err)
	}
	return nil
}
