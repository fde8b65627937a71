package cli

import (
	"errors"
	"fmt"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"

	"github.com/drover-io/drover/jobspecs/hcltext"
)

// StringAttributes decodes a block whose attributes are all strings.
func StringAttributes(body hcl.Body) (map[string]string, hcl.Diagnostics) {
	out := map[string]string{}
	attributes, diags := body.JustAttributes()
	for name, attribute := range attributes {
		var value string
		diags = append(diags, gohcl.DecodeExpression(attribute.Expr, nil, &value)...)
		out[name] = value
	}
	return out, diags
}

// DiagnosticsError returns an error that lists the problems in a file with their positions.
func DiagnosticsError(diags hcl.Diagnostics) error {
	var lines []string
	for _, d := range diags {
		at := ""
		if d.Subject != nil {
			at = fmt.Sprintf("%s:%d:%d: ", d.Subject.Filename, d.Subject.Start.Line, d.Subject.Start.Column)
		}
		lines = append(lines, strings.TrimSuffix(at+LowerFirst(d.Summary)+": "+d.Detail, ": "))
	}
	return errors.New(strings.Join(lines, "\n"))
}

// DecodeFile decodes HCL into dst, unless diags already has errors. It reports an error if the text is another kind of
// file.
func DecodeFile(f hcltext.File, text []byte, diags hcl.Diagnostics, dst any) hcl.Diagnostics {
	if diags.HasErrors() {
		return diags
	}
	body, diags := f.Parse(text)
	if diags.HasErrors() {
		return diags
	}
	if kind := hcltext.KindOf(body); kind != "" && kind != f.Kind {
		return f.WrongKind(kind)
	}
	return gohcl.DecodeBody(body, nil, dst)
}
