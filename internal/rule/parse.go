package rule

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
)

// MaxLength bounds a rule in bytes: enough for some hundred hosts.
const MaxLength = 8 << 10

const (
	maxDepth  = 50  // parentheses in each other
	maxBraces = 200 // opening ones: finding placeholders takes quadratic time in their number
	maxShown  = 20  // bytes of a rule that an error repeats
)

// Rule says which requests are meant. It may be used by any goroutine.
type Rule struct {
	text  string
	root  *node
	steps int // of its regular expressions
}

// node is a part of a rule: a matcher, or others with an operator.
type node struct {
	op    byte // '&', '|' and '!'; 0 is a matcher
	parts []*node
	match func(*asked) bool
	hosts []string // the matcher accepts no others

	hostRegexps []string // of a HostRegexp matcher
}

// Parse reads a rule. An error says what is wrong at which place of it.
func Parse(text string) (*Rule, error) {
	if len(text) > MaxLength {
		return nil, fmt.Errorf("the rule has %d bytes, at most %d are allowed", len(text), MaxLength)
	}
	if strings.Count(text, "{") > maxBraces {
		return nil, fmt.Errorf("the rule has more than %d braces", maxBraces)
	}
	p := &parser{text: text, room: maxProgram}
	p.skip()
	if p.at == len(text) {
		return nil, errors.New("the rule is empty: write Host(`www.example.com`), for example")
	}
	root, err := p.either()
	if err == nil && p.at < len(text) {
		err = p.unexpected("&& or ||")
	}
	if err != nil {
		return nil, err
	}
	return &Rule{text, root, maxProgram - p.room}, nil
}

// Steps is about how many instructions the rule's regular expressions compile to.
func (r *Rule) Steps() int { return r.steps }

// String is the rule as it was written.
func (r *Rule) String() string { return r.text }

// Match reports whether the rule means a request.
func (r *Rule) Match(q *http.Request) bool { return r.root.matches(newAsked(q)) }

func (n *node) matches(a *asked) bool {
	switch n.op {
	case '&':
		for _, part := range n.parts {
			if !part.matches(a) {
				return false
			}
		}
		return true
	case '|':
		for _, part := range n.parts {
			if part.matches(a) {
				return true
			}
		}
		return false
	case '!':
		return !n.parts[0].matches(a)
	}
	return n.match(a)
}

// parser reads a rule from left to right.
type parser struct {
	text  string
	at    int
	depth int
	room  int // for regular expressions: see compile
}

func (p *parser) either() (*node, error) { return p.chain("||", p.both) }

func (p *parser) both() (*node, error) { return p.chain("&&", p.single) }

// chain reads parts with an operator between them.
func (p *parser) chain(operator string, part func() (*node, error)) (*node, error) {
	first, err := part()
	if err != nil || !p.take(operator) {
		return first, err
	}
	n := &node{op: operator[0], parts: []*node{first}}
	for {
		next, err := part()
		if err != nil {
			return nil, err
		}
		n.parts = append(n.parts, next)
		if !p.take(operator) {
			return n, nil
		}
	}
}

// single reads a matcher, or what is in parentheses or turned round.
func (p *parser) single() (*node, error) {
	p.depth++
	if p.depth > maxDepth {
		return nil, p.wrong("more than %d parentheses in each other", maxDepth)
	}
	defer func() { p.depth-- }()
	switch {
	case p.take("!"):
		part, err := p.single()
		return &node{op: '!', parts: []*node{part}}, err
	case p.take("("):
		n, err := p.either()
		if err == nil && !p.take(")") {
			err = p.unexpected("&&, || or )")
		}
		return n, err
	}
	return p.matcher()
}

// matcher reads Name(`value`, `value`).
func (p *parser) matcher() (*node, error) {
	start := p.at
	for p.at < len(p.text) && isLetter(p.text[p.at]) {
		p.at++
	}
	name := p.text[start:p.at]
	if name == "" {
		return nil, p.unexpected("a matcher such as Host(`www.example.com`)")
	}
	m, err := find(name)
	if err != nil {
		p.at = start
		return nil, p.wrong("%w", err)
	}
	p.skip()
	if !p.take("(") {
		return nil, p.unexpected("(`value`) after " + m.name)
	}
	var values []string
	for !p.take(")") {
		value, err := p.value()
		if err != nil {
			return nil, err
		}
		values = append(values, value)
		if !p.take(",") && !strings.HasPrefix(p.text[p.at:], ")") {
			return nil, p.unexpected(", or )")
		}
	}
	n, err := m.build(values, &p.room)
	if err != nil {
		p.at = start
		return nil, p.wrong("%s: %w", m.name, err)
	}
	p.skip()
	return n, nil
}

// value reads a text in backticks or double quotes, as Go writes them.
func (p *parser) value() (string, error) {
	rest := p.text[p.at:]
	quoted, err := strconv.QuotedPrefix(rest)
	switch {
	case rest == "":
		return "", p.unexpected("a value in backticks")
	case rest[0] != '`' && rest[0] != '"':
		return "", p.wrong("values stand in backticks or double quotes: `value`")
	case err != nil && strings.Count(rest, rest[:1]) == 1:
		return "", p.wrong("the %c is never closed", rest[0])
	case err != nil:
		return "", p.wrong(`in double quotes \ begins an escape: write \\, or use backticks`)
	}
	p.at += len(quoted)
	p.skip()
	value, err := strconv.Unquote(quoted)
	if err != nil {
		return "", p.wrong("%w", err)
	}
	return value, nil
}

// take goes past a word and the space behind it, if it is next.
func (p *parser) take(word string) bool {
	if !strings.HasPrefix(p.text[p.at:], word) {
		return false
	}
	p.at += len(word)
	p.skip()
	return true
}

func (p *parser) skip() {
	for p.at < len(p.text) && strings.IndexByte(" \t\r\n", p.text[p.at]) >= 0 {
		p.at++
	}
}

func (p *parser) unexpected(want string) error {
	if p.at == len(p.text) {
		return fmt.Errorf("the rule ends where %s is missing", want)
	}
	return p.wrong("expected %s", want)
}

// wrong names the place that has been reached.
func (p *parser) wrong(format string, args ...any) error {
	rest := p.text[p.at:]
	if len(rest) > maxShown {
		rest = strings.ToValidUTF8(rest[:maxShown], "") + "…"
	}
	return fmt.Errorf("at character %d, %s: %w", p.at+1, rest, fmt.Errorf(format, args...))
}

func isLetter(c byte) bool { return c|0x20 >= 'a' && c|0x20 <= 'z' }
