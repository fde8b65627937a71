package textfile

import (
	"encoding/binary"
	"strings"
	"testing"
	"unicode/utf16"
	"unicode/utf8"
)

func inUTF16(order binary.AppendByteOrder, text string) string {
	var data []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		data = order.AppendUint16(data, unit)
	}
	return string(data)
}

func TestEncodingsGiveTheSameText(t *testing.T) {
	for _, want := range []string{"", "a", "a = \"ü€😀\ufffd\"\r\nb\n", strings.Repeat("€😀\ufffd", 5000)} {
		for name, data := range map[string]string{
			"UTF-8":             want,
			"UTF-8 with a mark": "\ufeff" + want,
			"UTF-16LE":          inUTF16(binary.LittleEndian, "\ufeff"+want),
			"UTF-16BE":          inUTF16(binary.BigEndian, "\ufeff"+want),
		} {
			if got, err := Decode([]byte(data)); string(got) != want || err != nil {
				t.Errorf("%s: got %.40q, %v; want %.40q", name, got, err, want)
			}
		}
	}
}

func TestRefusalsNameCauseAndPlace(t *testing.T) {
	const (
		invalid = "the text is not UTF-8"
		nul     = "the text has a NUL byte, so it is binary or UTF-16 without a byte order mark"
		damaged = "the text is damaged or truncated UTF-16"
	)
	for _, c := range []struct{ name, data, want string }{
		{"Latin-1", "a\r\nü = \xfc", "line 2, column 5: " + invalid},
		{"Latin-1 after a mark", "\ufeffcaf\xe9", "line 1, column 4: " + invalid},
		{"NUL", "a\nb\x00", "line 2, column 2: " + nul},
		{"UTF-16LE without a mark", inUTF16(binary.LittleEndian, "ABC"), "line 1, column 2: " + nul},
		{"UTF-16BE without a mark", inUTF16(binary.BigEndian, "ABC"), "line 1, column 1: " + nul},
		{"UTF-32", "\xff\xfe\x00\x00A\x00\x00\x00", "line 1, column 1: " + nul},
		{"half a unit", inUTF16(binary.LittleEndian, "\ufeff😀\n") + "A", "line 2, column 1: " + damaged},
		{"half a pair", "\xfe\xff\x00A\xd8\x3d\x00B", "line 1, column 2: " + damaged},
	} {
		_, err := Decode([]byte(c.data))
		if want := c.want + "; save the file as UTF-8"; err == nil || err.Error() != want {
			t.Errorf("%s: got %v, want %s", c.name, err, want)
		}
	}
}

func FuzzDecode(f *testing.F) {
	for _, seed := range []string{"a", "\xff\xfe", "\xff\xfe\x00\xdc\x00\xdc", "\xfe\xff\xd8\x00\xd8", "\xef\xbb"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		text, err := Decode(data)
		if err != nil {
			return
		}

		marked := "\ufeff" + string(text)
		switch string(data) {
		case string(text), marked, inUTF16(binary.LittleEndian, marked), inUTF16(binary.BigEndian, marked):
		default:
			t.Errorf("%q became %q", data, text)
		}
		if !utf8.Valid(text) {
			t.Errorf("accepted %q", data)
		}
	})
}
