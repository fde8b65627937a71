package csi

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

// SocketName is the name of the socket that a plugin creates in its mount_dir.
const SocketName = "csi.sock"

// Socket returns a Transport to the plugin that listens on SocketName in dir. Each call uses a new connection, so a
// restarted plugin is reachable at once.
func Socket(dir string) Transport {
	return func(ctx context.Context, method string, request []byte) (response []byte, err error) {
		// The socket is opened first, so that a missing one gives a plain error.
		fd, err := openSocket(filepath.Join(dir, SocketName))
		if err != nil {
			return nil, err
		}
		defer unix.Close(fd)
		// Connecting through the descriptor avoids the limit of 108 bytes on the path of a socket.
		var dialer net.Dialer
		raw, err := dialer.DialContext(ctx, "unix", "/proc/self/fd/"+strconv.Itoa(fd))
		if errors.Is(err, unix.ECONNREFUSED) {
			return nil, fmt.Errorf("the plugin is not listening on %s", SocketName)
		}
		if err != nil {
			return nil, err
		}
		defer raw.Close()
		// The target sets the authority. Plugins that are written for Node.js reject a path there.
		conn, err := grpc.NewClient("passthrough:///localhost",
			grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return raw, nil }))
		if err != nil {
			return nil, err
		}
		defer conn.Close()
		err = conn.Invoke(ctx, method, &request, &response, grpc.ForceCodec(encodedCodec{}))
		return response, err
	}
}

// openSocket opens a socket file. It does not follow a symbolic link, with which a plugin could direct the agent to any
// socket of the node.
func openSocket(path string) (int, error) {
	fd, err := unix.Open(path, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if errors.Is(err, unix.ENOENT) {
		return -1, fmt.Errorf("the plugin has not created %s in its mount_dir", SocketName)
	}
	if err != nil {
		return -1, fmt.Errorf("open %s: %w", path, err)
	}
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil || st.Mode&unix.S_IFMT != unix.S_IFSOCK {
		unix.Close(fd)
		return -1, fmt.Errorf("%s in the plugin's mount_dir is not a socket", SocketName)
	}
	return fd, nil
}

// encodedCodec passes on messages that are already encoded.
type encodedCodec struct{}

// Name returns the content subtype.
func (encodedCodec) Name() string { return "proto" }

// Marshal returns the bytes that v points to.
func (encodedCodec) Marshal(v any) ([]byte, error) { return *v.(*[]byte), nil }

// Unmarshal copies data to the slice that v points to.
func (encodedCodec) Unmarshal(data []byte, v any) error {
	*v.(*[]byte) = append([]byte(nil), data...)
	return nil
}
