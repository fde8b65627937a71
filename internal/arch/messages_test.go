package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const legacyTexts = "state/cause/legacy.go"

// textReaders lists the other functions that may read a message, as "directory.function".
var textReaders = []string{
	// The text comes from a library or a program that offers no code.
	"config.ExplainBind", "gossip.join",
	"apiserver/internal/listing.badFilter", "cmd/drover/internal/cli.executeTemplate",
	"cmd/drover/internal/migrate.checkToken", "cmd/drover/internal/migrate.planNamespace",
	"cmd/drover/internal/migrate.unreachable", "jobspecs/hcltext.addHint", "jobspecs/templates.toProblem",
	"runtime/containerd.startError", "runtime/containerd.isCorrupt",
	"runtime/containerd.explainStart", "runtime/containerd.isNameInUse", "ingress/acme.newError",
	"runtime/containerd.isWrongPlatform", "jobspecs/compose.withoutEnvLine", "auth/sso.exchanged",

	// They compare two messages, to detect a change or a duplicate.
	"cmd/drover/internal/job.printDependencyWait", "cmd/drover/internal/ingress.newIngressList",
	"jobspecs.extraErrorf", "network.recordWireguardError", "runtime.report", "sched.updateBlocked",
	"state.applyReportedState",

	// They format a message for display.
	"cmd/drover/internal/cli.FormatError", "cmd/drover/internal/cli.errorHint",
	"cmd/drover/internal/cli.certificateHint", "health/affected.Title",
}

var (
	messageExpr = regexp.MustCompile(
		`\.(\w*Description|Message|Reason|Problem|Why|What|Detail|Skipped|NotReady|RestartPending|Error\(\))$`)
	textSearch = regexp.MustCompile(
		`^strings\.(Contains|Has|Cut|Index|EqualFold)|^fmt\.Sscan|\.(MatchString|FindString\w*)$`)
)

// TestDecisionsDoNotReadMessages checks that a message can be reworded without a change in behavior.
func TestDecisionsDoNotReadMessages(t *testing.T) {
	fset, all := sources(t)
	for _, s := range all {
		if s.test || s.path == legacyTexts || strings.HasPrefix(s.path, "e2e/") || isTestHelper(s.dir) {
			continue
		}

		for _, decl := range s.ast.Decls {
			fn, ok := decl.(*ast.FuncDecl)
			if !ok || slices.Contains(textReaders, s.dir+"."+fn.Name.Name) {
				continue
			}
			for n := range ast.Preorder(fn) {
				if readsMessage(n) {
					t.Errorf("%s: %s reads the text of a message; use a typed error or a code from state/cause",
						fset.Position(n.Pos()), fn.Name)
				}
			}
		}
	}
}

func TestReadsMessage(t *testing.T) {
	for statement, want := range map[string]bool{
		`_ = a.DesiredDescription == stopped`:        true,
		`_ = "ok" != role.Message`:                   true,
		`_ = strings.Contains(err.Error(), "level")`: true,
		`_ = pattern.MatchString(p.Why)`:             true,
		`switch j.Reason {}`:                         true,
		`_ = p.Why != ""`:                            false,
		`_ = old.Message == e.Message`:               false,
		`_, _, _ = strings.Cut(err.Error(), "\n")`:   false,
	} {
		expr, err := parser.ParseExpr("func() {" + statement + "}")
		if err != nil {
			t.Fatal(err)
		}
		if got := slices.ContainsFunc(slices.Collect(ast.Preorder(expr)), readsMessage); got != want {
			t.Errorf("readsMessage(%s) = %t, want %t", statement, got, want)
		}
	}
}

// readsMessage reports whether n depends on the wording of a message. Testing whether a message is empty or equals
// another one does not, nor does splitting it into lines.
func readsMessage(n ast.Node) bool {
	isMessage := func(e ast.Expr) bool { return messageExpr.MatchString(types.ExprString(e)) }
	isBlank := func(e ast.Expr) bool { return slices.Contains([]string{`""`, `"\n"`, "nil", "0"}, types.ExprString(e)) }

	switch n := n.(type) {
	case *ast.BinaryExpr:
		compares := n.Op == token.EQL || n.Op == token.NEQ
		return compares && isMessage(n.X) != isMessage(n.Y) && !isBlank(n.X) && !isBlank(n.Y)
	case *ast.SwitchStmt:
		return n.Tag != nil && isMessage(n.Tag)
	case *ast.CallExpr:
		return len(n.Args) > 0 && isMessage(n.Args[0]) && textSearch.MatchString(types.ExprString(n.Fun)) &&
			!slices.ContainsFunc(n.Args, isBlank)
	}
	return false
}
