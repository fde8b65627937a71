package sops

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/drover-io/drover/internal/textfile"
)

// MaxBytes limits the size of an encrypted file.
const MaxBytes = 4 << 20

var (
	dotenvMetadata = regexp.MustCompile(`(?m)^sops_(mac|lastmodified|version)=`)
	iniMetadata    = regexp.MustCompile(`(?m)^\[sops\]\r?$`)

	errTooLarge = fmt.Errorf("an encrypted file is limited to %d MiB; split it", MaxBytes>>20)
)

// decoded returns as much of a file as is text. Decrypt reports the rest.
func decoded(data []byte) []byte {
	text, _ := textfile.Decode(data)
	return text
}

// IsEncrypted reports whether text has a value that SOPS has encrypted. Its MAC is such a value, and a file that has
// lost its metadata still counts.
func IsEncrypted(text []byte) bool { return ciphertext.Match(decoded(text)) }

// EnvCiphertexts returns the encrypted values of an env file, without those in comments.
func EnvCiphertexts(text []byte) (values []string) {
	for line := range strings.Lines(string(decoded(text))) {
		if !strings.HasPrefix(strings.TrimSpace(line), "#") {
			values = append(values, ciphertext.FindAllString(line, -1)...)
		}
	}
	return values
}

// IsYAML reports whether an encrypted file has the metadata of the YAML format.
func IsYAML(text []byte) bool {
	return bytes.Contains(append([]byte("\n"), decoded(text)...), []byte("\nsops:"))
}

// Decrypt returns what `sops decrypt` prints for a file. The content determines the format, so that names such as
// .env.enc work. The name only tells JSON from binary, and starts the errors.
func (k *Keys) Decrypt(name string, text []byte) (plain []byte, err error) {
	switch text, err = textfile.Decode(text); {
	case err != nil:
	case len(text) > MaxBytes:
		err = errTooLarge
	case dotenvMetadata.Match(text):
		plain, err = k.decryptDotenv(string(text))
	case iniMetadata.Match(text):
		err = errors.New("the INI format of SOPS is not supported; encrypt the file with --input-type binary " +
			"--output-type binary")
	default:
		plain, err = k.decryptTree(name, text)
	}

	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return plain, nil
}

// decryptTree decrypts YAML or JSON. The binary format is JSON with the single key "data".
func (k *Keys) decryptTree(name string, text []byte) ([]byte, error) {
	documents, err := k.DecryptDocuments(text)
	if err != nil {
		return nil, err
	}

	root := documents.Roots[0]
	isJSON := root.Style&yaml.FlowStyle != 0 && len(documents.Roots) == 1
	onlyData := len(root.Content) == 2 && root.Content[0].Value == "data" && root.Content[1].Kind == yaml.ScalarNode
	switch {
	case !isJSON:
		return documents.yaml()
	case onlyData && !strings.EqualFold(filepath.Ext(name), ".json"):
		var data string
		if root.Content[1].Decode(&data) != nil {
			return nil, errDamaged
		}
		return []byte(data), nil
	}
	return documents.json()
}
