package runtime

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/drover-io/drover/internal/atomicfile"
)

const (
	// privateDir holds the secrets that outlive the agent. It is an in-memory file system, or its files are encrypted.
	privateDir = redactName + "/" + secretsName
	// redactFile stores the secret values in privateDir.
	redactFile = "values"
)

// savePrivate writes a file in the allocation's privateDir. It gets the content once it is the only writer.
func (s *secretValues) savePrivate(dir, name string, content func() any, inMemory bool) error {
	s.saveMu.Lock()
	defer s.saveMu.Unlock()
	path := filepath.Join(dir, privateDir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	data, err := json.Marshal(content())
	if err != nil {
		return err
	}
	if inMemory {
		err = mountSecrets(dir, redactName)
	} else {
		data, err = encrypt(data)
	}
	if err != nil {
		return err
	}
	return atomicfile.Write(path, data, atomicfile.Options{})
}

// readPrivate reads a file that savePrivate wrote.
func readPrivate(dir, name string, inMemory bool) ([]byte, error) {
	data, err := os.ReadFile(filepath.Join(dir, privateDir, name))
	if err != nil || inMemory {
		return data, err
	}
	return decrypt(data)
}

func encrypt(data []byte) ([]byte, error) {
	c, err := bootCipher()
	if err != nil {
		return nil, err
	}
	return c.Seal(nil, nil, data, nil), nil
}

func decrypt(data []byte) ([]byte, error) {
	c, err := bootCipher()
	if err != nil {
		return nil, err
	}
	if data, err = c.Open(nil, nil, data, nil); err != nil {
		return nil, fmt.Errorf("decrypt the values (the key does not survive a reboot): %w", err)
	}
	return data, nil
}

// bootCipher returns the cipher for data that an agent which cannot mount a tmpfs keeps across restarts. Each user has
// one key in shared memory, so the disk alone reveals nothing and a reboot destroys the key.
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

// createKey atomically creates a key file at path. It succeeds if another agent creates the file first.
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
