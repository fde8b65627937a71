package indexguard

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"errors"
	"io"

	"github.com/klauspost/compress/zstd"
	//lint:ignore SA1019 restic authenticates its files with Poly1305-AES
	"golang.org/x/crypto/poly1305"

	"github.com/drover-io/drover/backup/restic"
)

const (
	// These sizes in bytes leave room for a full index of restic plus a pack of the smallest blobs.
	maxSealed = 32 << 20
	maxText   = 128 << 20
	maxWindow = 8 << 20

	// compressed is the first byte of an index in a repository of version 2.
	compressed = 2
)

var errSize = errors.New("it is too short or too long")

// read calls visit with each entry of an index file.
func read(key restic.MasterKey, sealed []byte, visit visitor) error {
	plain, err := decrypt(key, sealed)
	if err != nil {
		return err
	}
	if plain[0] != compressed {
		return errors.New("its encoding is unknown")
	}

	z, err := zstd.NewReader(bytes.NewReader(plain[1:]), zstd.WithDecoderConcurrency(1),
		zstd.WithDecoderMaxWindow(maxWindow))
	if err != nil {
		return err
	}
	defer z.Close()

	text := &io.LimitedReader{R: z, N: maxText}
	err = parse(text, visit)
	if text.N == 0 {
		return errSize
	}
	return err
}

// decrypt opens a nonce, a ciphertext of at least one byte and an authentication tag.
func decrypt(key restic.MasterKey, sealed []byte) ([]byte, error) {
	end := len(sealed) - poly1305.TagSize
	if end <= aes.BlockSize || len(sealed) > maxSealed {
		return nil, errSize
	}
	nonce, ciphertext, tag := sealed[:aes.BlockSize], sealed[aes.BlockSize:end], sealed[end:]

	forTag, tagErr := aes.NewCipher(key.MAC.K)
	forText, textErr := aes.NewCipher(key.Encrypt)
	if err := errors.Join(tagErr, textErr); err != nil {
		return nil, err
	}

	var oneTime [32]byte
	copy(oneTime[:16], key.MAC.R)
	forTag.Encrypt(oneTime[16:], nonce)
	zeroNonce := [aes.BlockSize]byte(nonce) == [aes.BlockSize]byte{} // restic rejects it
	if zeroNonce || !poly1305.Verify((*[poly1305.TagSize]byte)(tag), ciphertext, &oneTime) {
		return nil, errors.New("the repository's key does not decrypt it")
	}

	plain := make([]byte, len(ciphertext))
	cipher.NewCTR(forText, nonce).XORKeyStream(plain, ciphertext)
	return plain, nil
}
