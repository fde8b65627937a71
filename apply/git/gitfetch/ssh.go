package gitfetch

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"
)

const scanTimeout = 10 * time.Second

// NewDeployKey returns a new SSH key pair. The public key is a line for an authorized_keys file.
func NewDeployKey(comment string) (private, public string, err error) {
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		return "", "", err
	}
	block, err := ssh.MarshalPrivateKey(key, comment)
	if err != nil {
		return "", "", err
	}
	publicKey, err := ssh.NewPublicKey(key.Public())
	if err != nil {
		return "", "", err
	}
	return string(pem.EncodeToMemory(block)), strings.TrimSpace(formatKey(publicKey) + " " + comment), nil
}

func formatKey(key ssh.PublicKey) string {
	return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key)))
}

// parseHostKey accepts the result of ScanHostKey, and a line that ssh-keyscan prints.
func parseHostKey(text string) (ssh.PublicKey, error) {
	key, _, _, _, err := ssh.ParseAuthorizedKey([]byte(text))
	if err != nil {
		return nil, errors.New(`invalid SSH host key; it must look like "ssh-ed25519 AAAA…"`)
	}
	return key, nil
}

// Fingerprint returns the fingerprint of a public key as ssh prints it, such as "SHA256:uNiV…".
func Fingerprint(key string) (string, error) {
	parsed, err := parseHostKey(key)
	if err != nil {
		return "", err
	}
	return ssh.FingerprintSHA256(parsed), nil
}

// ScanHostKey returns the public key of the SSH server of u, such as "ssh-ed25519 AAAA…". It does not log in.
func ScanHostKey(ctx context.Context, u URL) (string, error) {
	key, err := scan(ctx, u, ssh.KeyAlgoED25519)
	if err != nil {
		return "", fmt.Errorf("read the SSH host key of %s: %w", u.Host, err)
	}
	return formatKey(key), nil
}

// scan returns the server's key of the preferred type, or another if it has none.
func scan(ctx context.Context, u URL, preferred string) (ssh.PublicKey, error) {
	ctx, cancel := context.WithTimeout(ctx, scanTimeout)
	defer cancel()

	host := url.URL{Host: u.Host}
	addr := net.JoinHostPort(host.Hostname(), cmp.Or(host.Port(), "22"))
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })

	rsa := []string{ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256}
	first := []string{preferred}
	if preferred == ssh.KeyAlgoRSA {
		first = rsa
	}
	others := []string{ssh.KeyAlgoED25519, ssh.KeyAlgoECDSA256, ssh.KeyAlgoECDSA384, ssh.KeyAlgoECDSA521}

	_, _, _, err = ssh.NewClientConn(conn, addr, &ssh.ClientConfig{
		HostKeyAlgorithms: slices.Concat(first, others, rsa),
		HostKeyCallback:   func(_ string, _ net.Addr, key ssh.PublicKey) error { return scanned{key} },
	})
	if found, ok := errors.AsType[scanned](err); ok {
		return found.key, nil
	}
	return nil, cmp.Or(ctx.Err(), err)
}

// scanned ends a handshake as soon as the server has shown its key.
type scanned struct{ key ssh.PublicKey }

func (scanned) Error() string { return "host key received" }

// checkHostKey returns ErrHostKeyChanged if the server shows another key than the pinned one. The exit code of ssh does
// not distinguish that from other failures.
func checkHostKey(ctx context.Context, u URL, pinnedKey string) error {
	pinned, err := parseHostKey(pinnedKey)
	if err != nil {
		return err
	}
	key, _ := scan(ctx, u, pinned.Type()) // git's error describes an unreachable server
	if key == nil || formatKey(key) == formatKey(pinned) {
		return nil
	}
	return fmt.Errorf("%w: %s presents %s, but %s is pinned", ErrHostKeyChanged, u.Host,
		ssh.FingerprintSHA256(key), ssh.FingerprintSHA256(pinned))
}
