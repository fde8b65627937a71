package sops

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"filippo.io/age"
	"filippo.io/age/armor"

	"github.com/drover-io/drover/internal/textfile"
)

const (
	dataKeyBytes    = 32
	maxKeyFileBytes = 1 << 20
)

// GenerateKey returns a new age identity (AGE-SECRET-KEY-1…), which is secret, and its recipient (age1…).
func GenerateKey() (identity, recipient string, err error) {
	//lint:ignore SA1019 every version of sops that reads age keys can encrypt for an X25519 recipient
	key, err := age.GenerateX25519Identity()
	if err != nil {
		return "", "", fmt.Errorf("generate an age key: %w", err)
	}
	return key.String(), key.Recipient().String(), nil
}

// Keys is a source of age identities. Its files are read only when something is decrypted.
type Keys struct {
	// Recipient is set for the key of a stack that follows a repository. No user sees the notes of its runs, so a file
	// that it cannot decrypt is an error.
	Recipient string

	text   string
	files  []string
	advice string // for a file that no identity decrypts
}

// ClusterKey returns the only identity of a stack that follows a repository. It may be empty.
func ClusterKey(identity string) *Keys {
	recipient := "the stack's age recipient"
	if key, err := age.ParseX25519Identity(strings.TrimSpace(identity)); err == nil {
		recipient = key.Recipient().String()
	}
	advice := "add " + recipient + " to .sops.yaml, and run `sops updatekeys` on the file"
	return &Keys{Recipient: recipient, text: identity, advice: advice}
}

// UserKeys returns the identities in the places where sops looks for them.
func UserKeys(getenv func(string) string) *Keys {
	dir := getenv("XDG_CONFIG_HOME") // sops also follows it on macOS
	if dir == "" {
		dir, _ = os.UserConfigDir() // without a home directory, only the variables count
	}

	k := &Keys{text: getenv("SOPS_AGE_KEY"), advice: "set SOPS_AGE_KEY or SOPS_AGE_KEY_FILE"}
	if file := getenv("SOPS_AGE_KEY_FILE"); file != "" {
		k.files = append(k.files, file)
	}
	if dir != "" {
		k.files = append(k.files, filepath.Join(dir, "sops", "age", "keys.txt"))
		k.advice += ", or add the key to " + k.files[len(k.files)-1]
	}
	return k
}

// identities returns the valid identities, and the errors of the files that cannot be read.
func (k *Keys) identities() (all []age.Identity, err error) {
	text := k.text
	for _, name := range k.files {
		content, readErr := readKeyFile(name)
		text += "\n" + string(content)
		if !errors.Is(readErr, os.ErrNotExist) {
			err = errors.Join(err, readErr)
		}
	}

	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "#")
		for word := range strings.FieldsSeq(line) {
			// A key file may also have keys of plugins, which must not hide the others.
			parsed, _ := age.ParseIdentities(strings.NewReader(word))
			all = append(all, parsed...)
		}
	}
	return all, err
}

func readKeyFile(name string) ([]byte, error) {
	f, err := os.Open(name)
	if pathErr, ok := errors.AsType[*os.PathError](err); ok { // the name may be a key that is in the wrong variable
		return nil, fmt.Errorf("a key file cannot be read: %w", pathErr.Err)
	}
	defer f.Close() // read-only

	data, err := io.ReadAll(io.LimitReader(f, maxKeyFileBytes))
	if err != nil {
		return nil, err
	}
	if data, err = textfile.Decode(data); err != nil {
		return data, fmt.Errorf("%s: %w", name, err)
	}
	return data, nil
}

// dataKey decrypts the key of a file's values.
func (k *Keys) dataKey(recipients []recipient) ([]byte, error) {
	identities, readErr := k.identities()

	var names []string
	for _, r := range recipients {
		names = append(names, fmt.Sprintf("%.70q", r.Recipient))
		plain, err := age.Decrypt(armor.NewReader(strings.NewReader(r.Enc)), identities...)
		if err != nil {
			continue
		}
		if key, err := io.ReadAll(io.LimitReader(plain, dataKeyBytes+1)); err == nil && len(key) == dataKeyBytes {
			return key, nil
		}
	}
	return nil, noKeyError{errors.Join(fmt.Errorf("no age key decrypts the file, which is encrypted for %s; %s",
		strings.Join(names, ", "), k.advice), readErr)}
}

type noKeyError struct{ error }

// LacksKey reports whether decrypting failed before the values were checked, because no key fits the file.
func LacksKey(err error) bool { return errors.As(err, new(noKeyError)) }
