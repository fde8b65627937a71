package stabletext

import (
	"fmt"
	"hash/fnv"
	"regexp/syntax"
	"strings"
	"sync"
	"testing"
	"unicode"

	"pgregory.net/rapid"
)

// older stands for the pinned version under a future toolchain. The expected values are the results of Go 1.26.
const older version = "15.0.0"

func TestLaterCasePairsAreIgnored(t *testing.T) {
	const upper, lower = "Ä\U00010D50\uA7CB", "ä\U00010D70\u0264" // Garay, and a new capital of an old letter

	if got, want := older.mapCase(upper, unicode.ToLower), "ä\U00010D50\uA7CB"; got != want {
		t.Errorf("lower case: got %+q, want %+q", got, want)
	}
	if got, want := older.mapCase(lower, unicode.ToUpper), "Ä\U00010D70\u0264"; got != want {
		t.Errorf("upper case: got %+q, want %+q", got, want)
	}
	if older.equalFold(upper, lower) || !older.equalFold("Ä\uA7CB", "ä\uA7CB") {
		t.Error("only the pairs of the version may be equal")
	}
	if ToLower(upper) != lower || ToUpper(lower) != upper || !EqualFold(upper, lower) {
		t.Error("the pairs of Unicode 16 are missing")
	}
}

func TestLaterCharactersAreNoHostNames(t *testing.T) {
	const toto, sunuwar = "\U0001E290.example", "\U00011BC0.example" // from Unicode 14 and 16

	encoded, err := HostToASCII(sunuwar)
	if err != nil {
		t.Fatal(err)
	}
	for name, isValid := range map[string]bool{toto: true, sunuwar: false, "ü." + encoded: false} {
		if _, err := older.hostToASCII(name); (err == nil) != isValid {
			t.Errorf("%+q: got %v", name, err)
		}
	}
}

func TestLaterSyntaxIsRejected(t *testing.T) {
	for _, text := range []string{
		`a(?=b)`, `(?<=a)b`, `(?<!a)b`, `(?x)a`, `(?>a)`, `a*+`, `\Z`, `[a\h]`, `\8`, `\p{Emoji}`, `\p{Script=Greek}`,
		`\p{Garay}`, `[^\P{^garay}]`,
	} {
		if older.checkSyntax(text) == nil {
			t.Errorf("%s is accepted", text)
		}
	}
}

func TestTodaysSyntaxIsAccepted(t *testing.T) {
	pieces := strings.Fields(`a Z ä ( ) (? (?: (?i) (?s-m: (?U) (?P<n> (?<n> (?<_> [ [^ ] [:alpha:] [: :] ^ - * + ?
		{2} { } | . $ \ \\ \Q \E \A \z \b \B \d \D \s \S \w \W \a \f \n \r \t \v \0 \17 \x41 \x{1F600}
		\_ \pL \PN \p{^Greek}`)
	check := func(t rapid.TB, text string) {
		want, wantErr := syntax.Parse(text, syntax.Perl)
		got, err := ParseRegexp(text)
		differs := pinned == unicode.Version && !got.Equal(want)
		if differs || (err == nil) != (wantErr == nil) {
			t.Fatalf("%s: got %v, %v; want %v, %v", text, got, err, want, wantErr)
		}
	}

	for key, script := range classes() {
		if script == nil || pinned.hasClass(key) {
			check(t, `\p{`+key+`}`)
		}
	}
	rapid.Check(t, func(t *rapid.T) {
		check(t, strings.Join(rapid.SliceOfN(rapid.SampledFrom(pieces), 1, 7).Draw(t, "pieces"), ""))
	})
}

func TestClassesKeepTheirSize(t *testing.T) {
	additions := sync.OnceValue(older.additions)
	for text, want := range map[string]int{`\pL`: 659, `\PL`: 660, `[\pL\pN_]`: 748, `[^\p{Han}]`: 22, `\pC`: 712} {
		re, err := older.parseRegexp("("+text+")", additions)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(re.Sub[0].Rune) / 2; got != want {
			t.Errorf("%s has %d ranges, want %d", text, got, want)
		}
	}
}

// A failure means that a new toolchain or library treats an existing character differently. Servers built with it
// would diverge from the others, so restore the old result for that character.
func TestFingerprints(t *testing.T) {
	cases, hosts, ranges := fnv.New32(), fnv.New32(), fnv.New32()
	for r := range rune(unicode.MaxRune + 1) {
		if pinned.lacks(r) || unicode.Is(unicode.Co, r) {
			continue
		}

		s, folded := string(r), unicode.SimpleFold(r)
		for pinned.lacks(folded) {
			folded = unicode.SimpleFold(folded)
		}
		fmt.Fprint(cases, ToLower(s), ToUpper(s), folded)

		ascii, _ := HostToASCII(s + ".example") // "" if it is invalid
		fmt.Fprintln(hosts, ascii)
	}
	for _, name := range strings.Fields("L Lu Ll M N P S Z C Latin Greek Cyrillic Han Arabic Common") {
		re, err := ParseRegexp(`\p{` + name + `}`)
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprint(ranges, re.Rune)
	}

	got := fmt.Sprintf("cases %x, hosts %x, classes %x", cases.Sum32(), hosts.Sum32(), ranges.Sum32())
	if want := "cases d29f562c, hosts 7ad6eb1e, classes c9576855"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
