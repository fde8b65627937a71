package runtime

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

func seal(data []byte) ([]byte, error) {
	c, err := bootCipher()
	if err != nil {
		return nil, err
	}
	return c.Seal(nil, nil, data, nil), nil
}

func unseal(data []byte) ([]byte, error) {
	c, err := bootCipher()
	if err != nil {
		return nil, err
	}
	if data, err = c.Open(nil, nil, data, nil); err != nil {
		return nil, fmt.Errorf("decrypt the values, whose key ends with a reboot: %w", err)
	}
	return data, nil
}

// bootCipher encrypts what an agent that cannot mount a tmpfs must keep across its restarts. The key is in shared
// memory, one for each user, so the disk alone reveals nothing and a reboot ends it.
func bootCipher() (cipher.AEAD, error) {
	path := fmt.Sprintf("/dev/shm/drover-%d.key", os.Geteuid())
	key := make([]byte, 32)
	err := readKey(path, key)
	if errors.Is(err, fs.ErrNotExist) {
		if err = createKey(path, len(key)); err == nil {
			err = readKey(path, key)
		}
	}
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

func readKey(path string, key []byte) error {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	var st syscall.Stat_t
	if err := syscall.Fstat(int(f.Fd()), &st); err != nil {
		return err
	}
	if int(st.Uid) != os.Geteuid() || st.Mode != syscall.S_IFREG|0o600 {
		return fmt.Errorf("%s is not a private file of this user; remove it", path)
	}
	_, err = io.ReadFull(f, key)
	return err
}

// createKey makes a complete key appear at path, unless another agent is faster.
func createKey(path string, size int) error {
	f, err := os.CreateTemp(filepath.Dir(path), "drover-")
	if err != nil {
		return err
	}
	_, err = io.CopyN(f, rand.Reader, int64(size))
	if err = errors.Join(err, f.Close()); err == nil {
		err = os.Link(f.Name(), path)
	}
	if errors.Is(err, fs.ErrExist) {
		err = nil
	}
	return errors.Join(err, os.Remove(f.Name()))
}
