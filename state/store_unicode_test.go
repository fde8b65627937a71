package state

import (
	"testing"
	"unicode"
)

// The numbers are those of unicode.IsPrint in Go 1.26, with which feature levels 2 to 6 were released.
func TestPrintableCharactersDoNotChange(t *testing.T) {
	var count, sum int64
	for r := range rune(unicode.MaxRune + 1) {
		if isPrintable(r) {
			count, sum = count+1, sum+int64(r)
		}
	}
	if count != 148998 || sum != 15750900724 {
		t.Errorf("got %d printable characters with the sum %d", count, sum)
	}
}

func TestNamesRefuseCharactersThatOlderServersRefuse(t *testing.T) {
	const goose, harp = "\U0001FABF", "\U0001FA89" // from Unicode 15 and 16
	for name, isValid := range map[string]bool{"a" + goose: true, "a" + harp: false} {
		if err := checkWideName(name, ""); (err == nil) != isValid {
			t.Errorf("name %+q: got %v", name, err)
		}
		if problem := CheckVersionTag(name); (problem == "") != isValid {
			t.Errorf("tag %+q: got %q", name, problem)
		}
	}
}
