package jobspecs

import (
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
)

// checkHCL rejects input that would make the parser or the evaluator recurse too deeply. The parser recurses for every
// bracket, unary operator, conditional and template directive, and the evaluator also for every binary operator and
// index. A stack overflow is fatal in Go, so checkHCL counts these on the flat token list. It returns an empty message
// if the input is acceptable.
func checkHCL(tokens hclsyntax.Tokens) (at hcl.Range, message string) {
	levels := []nestingLevel{{}}
	for i, t := range tokens {
		top := &levels[len(levels)-1]
		switch t.Type {
		case hclsyntax.TokenOBrace, hclsyntax.TokenOBrack, hclsyntax.TokenOParen, hclsyntax.TokenOQuote,
			hclsyntax.TokenOHeredoc,
			hclsyntax.TokenTemplateInterp, hclsyntax.TokenTemplateControl:
			if t.Type == hclsyntax.TokenOBrack { // may be an index
				top.operators++
			}
			if t.Type == hclsyntax.TokenTemplateControl {
				top.directive(tokens[i+1:])
			}
			levels = append(levels, nestingLevel{opener: t.Type})
		case hclsyntax.TokenCBrace, hclsyntax.TokenCBrack, hclsyntax.TokenCParen, hclsyntax.TokenCQuote,
			hclsyntax.TokenCHeredoc,
			hclsyntax.TokenTemplateSeqEnd:
			if len(levels) > 1 {
				levels = levels[:len(levels)-1]
			}
		case hclsyntax.TokenComma, hclsyntax.TokenNewline:
			top.separator(t.Type)
		default:
			if isOperator(t.Type) {
				top.operators++
			}
		}
		if len(levels) > MaxNesting+1 || top.directives > MaxNesting {
			return t.Range, "blocks, brackets or templates are nested deeper than 64 levels"
		}
		if top.operators > MaxOperators {
			return t.Range, "the expression has more than 256 operators; split it with locals"
		}
	}
	return hcl.Range{}, ""
}

// nestingLevel holds the counts for one pair of brackets.
type nestingLevel struct {
	opener     hclsyntax.TokenType
	operators  int
	directives int // open %{if} and %{for}
}

// separator resets the operator count at the end of an expression. A newline is not an end where the parser ignores it.
func (l *nestingLevel) separator(t hclsyntax.TokenType) {
	skipped := l.opener == hclsyntax.TokenOParen || l.opener == hclsyntax.TokenOBrack ||
		l.opener == hclsyntax.TokenTemplateInterp || l.opener == hclsyntax.TokenTemplateControl
	if t == hclsyntax.TokenComma || !skipped {
		l.operators = 0
	}
}

// directive tracks the number of open %{if} and %{for} directives.
func (l *nestingLevel) directive(rest hclsyntax.Tokens) {
	if len(rest) == 0 {
		return
	}
	switch word := string(rest[0].Bytes); {
	case strings.HasPrefix(word, "end"):
		l.directives = max(0, l.directives-1)
	case word != "else":
		l.directives++
	}
}

func isOperator(t hclsyntax.TokenType) bool {
	switch t {
	case hclsyntax.TokenStar, hclsyntax.TokenSlash, hclsyntax.TokenPlus, hclsyntax.TokenMinus, hclsyntax.TokenPercent,
		hclsyntax.TokenAnd,
		hclsyntax.TokenOr, hclsyntax.TokenBang, hclsyntax.TokenQuestion:
		return true
	case hclsyntax.TokenEqualOp, hclsyntax.TokenNotEqual, hclsyntax.TokenLessThan, hclsyntax.TokenLessThanEq,
		hclsyntax.TokenGreaterThan,
		hclsyntax.TokenGreaterThanEq:
		return true
	}
	return false
}
