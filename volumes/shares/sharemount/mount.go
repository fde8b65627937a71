package sharemount

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/state/netshare"
)

const (
	connectTimeout = 5 * time.Second
	maxAddresses   = 4 // of one server that are tried
)

func (r request) perform() error {
	switch r.Op {
	case "mount":
		r.Share.Login = r.Login
		return mount(r.Share, r.Dir)
	case "probe":
		return retryInterrupted(func() error { return unix.Statfs(r.Dir, new(unix.Statfs_t)) }) // is never cached
	case "sync":
		dir, err := os.Open(r.Dir)
		if err != nil {
			return errors.Unwrap(err)
		}
		defer dir.Close()
		return retryInterrupted(func() error { return unix.Syncfs(int(dir.Fd())) })
	case "unmount":
		return unix.Unmount(r.Dir, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
	}
	return fmt.Errorf("unknown operation %q", r.Op)
}

// retryInterrupted repeats a system call that a signal of the Go runtime has interrupted.
func retryInterrupted(call func() error) error {
	for {
		if err := call(); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

func mount(s netshare.Share, dir string) error {
	if !Supported(s.Type) {
		return explain(s, unix.ENODEV)
	}
	addr, err := connect(s)
	if err != nil {
		return err
	}
	var reported error
	for _, call := range mountCalls(s, addr) {
		err := retryInterrupted(func() error {
			return unix.Mount(call.source, dir, call.fsType, call.flags, call.data)
		})
		if err == nil {
			return nil
		}
		if reported == nil || errors.Is(reported, unix.EPROTONOSUPPORT) {
			reported = err // of the newest version that the server has
		}
		if !mayWorkWithOlderVersion(err) {
			break
		}
	}
	return explain(s, reported)
}

// mayWorkWithOlderVersion reports whether an NFS server may accept an older version after an error. Servers without an
// NFSv4 root report an export as missing or forbidden.
func mayWorkWithOlderVersion(err error) bool {
	return slices.ContainsFunc([]error{unix.EPROTONOSUPPORT, unix.EINVAL, unix.ENOENT, unix.EPERM, unix.EACCES},
		func(target error) bool { return errors.Is(err, target) })
}

// connect returns an address of the server that accepts connections. The kernel does not resolve names, and would retry
// a refused connection for minutes.
func connect(s netshare.Share) (netip.Addr, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*connectTimeout)
	defer cancel()
	addrs, err := net.DefaultResolver.LookupNetIP(ctx, addressFamily(s), s.Server)
	if dns := new(net.DNSError); errors.As(err, &dns) && dns.IsNotFound {
		return netip.Addr{}, errors.New("the name does not exist in DNS")
	} else if err != nil || len(addrs) == 0 {
		return netip.Addr{}, errors.New("the node's DNS servers cannot resolve the name")
	}
	port := serverPort(s)
	if port == "" {
		return addrs[0].Unmap(), nil
	}
	for _, addr := range addrs[:min(len(addrs), maxAddresses)] {
		var conn net.Conn
		if conn, err = net.DialTimeout("tcp", net.JoinHostPort(addr.Unmap().String(), port),
			connectTimeout); err == nil {
			return addr.Unmap(), conn.Close()
		}
	}
	if errno := unix.Errno(0); errors.As(err, &errno) {
		return netip.Addr{}, fmt.Errorf("cannot connect to port %s: %w", port, errno)
	}
	return netip.Addr{}, fmt.Errorf("no response on port %s", port)
}

// addressFamily returns the network in which to resolve the server's name. The kernel requires that of an NFS
// transport, such as tcp or tcp6.
func addressFamily(s netshare.Share) string {
	switch proto, _ := s.Option("proto"); {
	case proto == "":
		return "ip"
	case strings.HasSuffix(proto, "6"):
		return "ip6"
	}
	return "ip4"
}

// serverPort returns the TCP port that the kernel connects to first, or "" if it uses another transport.
func serverPort(s netshare.Share) string {
	port, _ := s.Option("port")
	if port == "0" {
		port = ""
	}
	proto, _ := s.Option("proto")
	version, _ := s.Option("vers", "nfsvers")
	_, otherTransport := s.Option("udp", "rdma")
	switch {
	case s.Type == netshare.SMB:
		return cmp.Or(port, "445")
	case otherTransport || proto != "" && !strings.HasPrefix(proto, "tcp"):
		return ""
	case version == "2" || version == "3":
		return cmp.Or(port, "111") // rpcbind
	}
	return cmp.Or(port, "2049")
}

// mountCall holds the arguments of mount(2).
type mountCall struct {
	source, fsType, data string
	flags                uintptr
}

// mountCalls returns the calls that may mount a share from an address, in order of preference.
func mountCalls(s netshare.Share, addr netip.Addr) (calls []mountCall) {
	flags, options := splitFlags(s.Options)
	if s.Type == netshare.SMB {
		logins := [][]string{loginOptions(s)}
		if s.Login == (netshare.Login{}) { // a server without a guest account may allow anonymous access
			logins = append(logins, []string{"username=", "password="})
		}
		for _, login := range logins {
			data := slices.Concat(options, []string{"ip=" + addr.String()}, login)
			calls = append(calls, mountCall{"//" + s.Server + s.Path, "cifs", strings.Join(data, ","), flags})
		}
		return calls
	}
	options = slices.DeleteFunc(options, func(o string) bool {
		return strings.HasPrefix(o, "vers=") || strings.HasPrefix(o, "nfsvers=")
	})
	for _, version := range nfsVersions(s) {
		data := slices.Concat([]string{"vers=" + version, "addr=" + addr.String()}, options)
		calls = append(calls, mountCall{s.Source(), "nfs", strings.Join(data, ","), flags})
	}
	return calls
}

// nfsVersions returns the protocol versions to try. The kernel does not negotiate them.
func nfsVersions(s netshare.Share) []string {
	version, _ := s.Option("vers", "nfsvers")
	_, hasMinor := s.Option("minorversion")
	switch {
	case hasMinor:
		return []string{cmp.Or(version, "4")}
	case version == "":
		return []string{"4.2", "4.1", "4.0", "3"}
	case version == "4":
		return []string{"4.2", "4.1", "4.0"}
	}
	return []string{version}
}

// splitFlags separates the options that mount(2) takes as flags from those that the file system parses.
func splitFlags(options []string) (flags uintptr, rest []string) {
	known := map[string]uintptr{
		"ro": unix.MS_RDONLY, "noexec": unix.MS_NOEXEC, "sync": unix.MS_SYNCHRONOUS, "dirsync": unix.MS_DIRSYNC,
		"noatime": unix.MS_NOATIME, "nodiratime": unix.MS_NODIRATIME, "relatime": unix.MS_RELATIME,
		"strictatime": unix.MS_STRICTATIME,
	}
	flags = unix.MS_NOSUID | unix.MS_NODEV
	for _, option := range options {
		if flag, isFlag := known[option]; isFlag {
			flags |= flag
		} else if option != "guest" { // see loginOptions
			rest = append(rest, option)
		}
	}
	return flags, rest
}

// loginOptions returns the options with which the kernel logs in to an SMB server. Without a user, it does so as a
// guest. The password is last, so that no part of it can be taken for another option.
func loginOptions(s netshare.Share) (options []string) {
	user, domain := s.Login.Username, s.Login.Domain
	if before, after, both := strings.Cut(strings.Replace(user, "/", `\`, 1), `\`); both {
		user, domain = after, cmp.Or(domain, before)
	}
	if domain != "" {
		options = append(options, "domain="+domain)
	}
	return append(options, "username="+cmp.Or(user, "guest"),
		"password="+strings.ReplaceAll(s.Login.Password, ",", ",,"))
}

// explain adds the likely cause to an error of mount(2).
func explain(s netshare.Share, err error) error {
	is := func(targets ...error) bool {
		return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
	}
	var cause string
	switch {
	case is(unix.ENODEV):
		cause = fmt.Sprintf("the node's kernel has no %s client; install the kernel module %s",
			netshare.Protocol(s.Type), fsType(s.Type))
	case is(unix.ENOENT, unix.ENXIO, unix.ENOTDIR):
		cause = "the server does not offer " + s.Path + " to this node"
	case is(unix.EACCES, unix.EKEYEXPIRED) && s.Type == netshare.SMB:
		cause = "the server rejects the login; check the username and the password"
	case is(unix.EACCES, unix.EPERM):
		cause = "access is denied; check that the server exports " + s.Path +
			" to this node, and that the node may mount"
	case is(unix.EPROTONOSUPPORT, unix.EOPNOTSUPP):
		cause = "the server does not support the protocol version; set the option vers"
	case is(unix.ECONNREFUSED, unix.EIO) && s.Type == netshare.NFS:
		cause = "NFSv3 needs rpc.statd on the node for file locks; start it, or set the option nolock"
	case is(unix.EINVAL, unix.ELIBACC):
		cause = "the kernel rejects an option; see dmesg on the node"
	default:
		return err
	}
	return &failure{Text: fmt.Sprintf("%s (%v)", cause, err), Errno: errnoOf(err)}
}

func errnoOf(err error) (errno unix.Errno) {
	errors.As(err, &errno)
	return errno
}
