package archive

import (
	"bytes"
	"errors"
	"testing"
)

func TestPaddingIsLimited(t *testing.T) {
	data := append(sample(t, ""), make([]byte, maxPadding+1)...)
	if _, err := readTar(data, "", Limits{}); err == nil {
		t.Error("accepted more zeros than the limit")
	}
}

// A decompressor may report a wrong checksum only once, together with its last bytes.
func TestErrorWithTheLastBytesIsReported(t *testing.T) {
	data, errChecksum := bytes.NewReader(sample(t, "")), errors.New("wrong checksum")
	r := NewReader(readerFunc(func(p []byte) (int, error) {
		n, err := data.Read(p)
		if n > 0 && data.Len() == 0 {
			err = errChecksum
		}
		return n, err
	}), Limits{})

	var err error
	for err == nil {
		_, err = r.Next()
	}
	if !errors.Is(err, errChecksum) {
		t.Errorf("got %v, want %v", err, errChecksum)
	}
}
