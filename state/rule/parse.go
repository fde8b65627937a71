package rule

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
)

// MaxLength is the maximum length of a rule in bytes, which is enough for a few hundred hosts.
const MaxLength = 8 << 10

const (
	maxDepth  = 50  // nested parentheses
	maxBraces = 200 // opening braces; finding placeholders takes quadratic time in their number
	maxShown  = 20  // bytes of a rule that an error quotes
)

// Rule is a parsed routing rule. It is safe for concurrent use.
type Rule struct {
	text  string
	root  *node
	steps int // the size of its regular expressions
}

// node is a node of a rule's syntax tree: a matcher, or an operator with its operands.
type node struct {
	op       byte // '&', '|' or '!'; 0 for a matcher
	operands []*node
	match    func(*request) bool
	hosts    []string // if set, the matcher accepts only these hosts

	hostRegexps []string // of a HostRegexp matcher
	paths       []string // of a Path or PathPrefix matcher
}

// Parse parses a rule. An error includes the position of the mistake.
func Parse(text string) (*Rule, error) { return parse(text, findMatcher) }

func parse(text string, find func(name string) (matcher, error)) (*Rule, error) {
	if len(text) > MaxLength {
		return nil, fmt.Errorf("the rule has %d bytes, at most %d are allowed", len(text), MaxLength)
	}
	if strings.Count(text, "{") > maxBraces {
		return nil, fmt.Errorf("the rule has more than %d braces", maxBraces)
	}
	p := &parser{text: text, budget: maxProgram, find: find}
	p.skipSpace()
	if p.pos == len(text) {
		return nil, errors.New("the rule is empty: use Host(`www.example.com`), for example")
	}
	root, err := p.parseOr()
	if err == nil && p.pos < len(text) {
		err = p.unexpected("&& or ||")
	}
	if err != nil {
		return nil, err
	}
	return &Rule{text, root, maxProgram - p.budget}, nil
}

// Steps returns the approximate number of instructions that the rule's regular expressions compile to.
func (r *Rule) Steps() int { return r.steps }

// String returns the rule as it was written.
func (r *Rule) String() string { return r.text }

// Match reports whether the rule matches a request.
func (r *Rule) Match(req *http.Request) bool { return r.root.matches(newRequest(req)) }

func (n *node) matches(r *request) bool {
	switch n.op {
	case '&':
		for _, part := range n.operands {
			if !part.matches(r) {
				return false
			}
		}
		return true
	case '|':
		for _, part := range n.operands {
			if part.matches(r) {
				return true
			}
		}
		return false
	case '!':
		return !n.operands[0].matches(r)
	}
	return n.match(r)
}

// parser is a recursive descent parser for rules.
type parser struct {
	text   string
	pos    int
	depth  int
	budget int // the remaining steps for regular expressions; see compile
	find   func(name string) (matcher, error)
}

func (p *parser) parseOr() (*node, error) { return p.parseChain("||", p.parseAnd) }

func (p *parser) parseAnd() (*node, error) { return p.parseChain("&&", p.parseUnary) }

// parseChain parses operands that are separated by an operator.
func (p *parser) parseChain(operator string, part func() (*node, error)) (*node, error) {
	first, err := part()
	if err != nil || !p.accept(operator) {
		return first, err
	}
	n := &node{op: operator[0], operands: []*node{first}}
	for {
		next, err := part()
		if err != nil {
			return nil, err
		}
		n.operands = append(n.operands, next)
		if !p.accept(operator) {
			return n, nil
		}
	}
}

// parseUnary parses a matcher, a negation or an expression in parentheses.
func (p *parser) parseUnary() (*node, error) {
	p.depth++
	if p.depth > maxDepth {
		return nil, p.errorf("parentheses are nested more than %d levels deep", maxDepth)
	}
	defer func() { p.depth-- }()
	switch {
	case p.accept("!"):
		part, err := p.parseUnary()
		return &node{op: '!', operands: []*node{part}}, err
	case p.accept("("):
		n, err := p.parseOr()
		if err == nil && !p.accept(")") {
			err = p.unexpected("&&, || or )")
		}
		return n, err
	}
	return p.parseMatcher()
}

// parseMatcher parses Name(`value`, `value`).
func (p *parser) parseMatcher() (*node, error) {
	start := p.pos
	for p.pos < len(p.text) && isLetter(p.text[p.pos]) {
		p.pos++
	}
	name := p.text[start:p.pos]
	if name == "" {
		return nil, p.unexpected("a matcher such as Host(`www.example.com`)")
	}
	m, err := p.find(name)
	if err != nil {
		p.pos = start
		return nil, p.errorf("%w", err)
	}
	p.skipSpace()
	if !p.accept("(") {
		return nil, p.unexpected("(`value`) after " + m.name)
	}
	var values []string
	for !p.accept(")") {
		value, err := p.parseValue()
		if err != nil {
			return nil, err
		}
		values = append(values, value)
		if !p.accept(",") && !strings.HasPrefix(p.text[p.pos:], ")") {
			return nil, p.unexpected(", or )")
		}
	}
	n, err := m.build(values, &p.budget)
	if err != nil {
		p.pos = start
		return nil, p.errorf("%s: %w", m.name, err)
	}
	if m.name == "Path" || m.name == "PathPrefix" {
		n.paths = values
	}
	p.skipSpace()
	return n, nil
}

// parseValue parses a Go string literal in backticks or double quotes.
func (p *parser) parseValue() (string, error) {
	rest := p.text[p.pos:]
	quoted, err := strconv.QuotedPrefix(rest)
	switch {
	case rest == "":
		return "", p.unexpected("a value in backticks")
	case rest[0] != '`' && rest[0] != '"':
		return "", p.errorf("values must be in backticks or double quotes: `value`")
	case err != nil && strings.Count(rest, rest[:1]) == 1:
		return "", p.errorf("the %c is never closed", rest[0])
	case err != nil:
		return "", p.errorf(`in double quotes, \ starts an escape sequence: write \\, or use backticks`)
	}
	p.pos += len(quoted)
	p.skipSpace()
	value, err := strconv.Unquote(quoted)
	if err != nil {
		return "", p.errorf("%w", err)
	}
	return value, nil
}

// accept consumes a token and the whitespace after it, and reports whether the token was next.
func (p *parser) accept(token string) bool {
	if !strings.HasPrefix(p.text[p.pos:], token) {
		return false
	}
	p.pos += len(token)
	p.skipSpace()
	return true
}

func (p *parser) skipSpace() {
	for p.pos < len(p.text) && strings.IndexByte(" \t\r\n", p.text[p.pos]) >= 0 {
		p.pos++
	}
}

func (p *parser) unexpected(want string) error {
	if p.pos == len(p.text) {
		return fmt.Errorf("unexpected end of the rule: expected %s", want)
	}
	return p.errorf("expected %s", want)
}

// errorf returns an error that includes the current position.
func (p *parser) errorf(format string, args ...any) error {
	rest := p.text[p.pos:]
	if len(rest) > maxShown {
		rest = strings.ToValidUTF8(rest[:maxShown], "") + "…"
	}
	return fmt.Errorf("at character %d, %s: %w", p.pos+1, rest, fmt.Errorf(format, args...))
}

func isLetter(c byte) bool { return c|0x20 >= 'a' && c|0x20 <= 'z' }
