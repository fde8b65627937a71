package hclfuncs

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/ext/tryfunc"
	"github.com/hashicorp/hcl/v2/ext/typeexpr"
	ctyyaml "github.com/zclconf/go-cty-yaml"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
	"github.com/zclconf/go-cty/cty/function/stdlib"
)

// Limits on evaluation. Package jobspecs exports and documents them.
const (
	MaxSource        = 1 << 20
	MaxValue         = 1 << 20
	MaxYAMLAliases   = 16
	MaxBcryptCost    = 12
	MaxRegexpPattern = 256
	MaxFormatWidth   = 999
)

// Config gives functions access to the caller's environment and files.
type Config struct {
	Env     []string // in the format of os.Environ; nil disables the env function
	BaseDir string   // base of relative paths; empty disables the functions that access files
	Render  Renderer // evaluates the files of templatefile; required if BaseDir is set

	WorkDir string            // optional base of relative paths that do not exist below BaseDir
	Warn    func(text string) // reports a path that exists below both; required if WorkDir is set
}

// Renderer evaluates the content of the named file as an HCL template.
type Renderer func(name string, data []byte, ctx *hcl.EvalContext) (cty.Value, error)

// All returns every function that an expression can call.
func All(cfg Config) map[string]function.Function {
	all := standardFunctions()
	special := guards()
	for name, f := range all {
		all[name] = guarded(f, special[name])
	}
	maps.Copy(all, map[string]function.Function{
		"can":     tryfunc.CanFunc,
		"try":     tryfunc.TryFunc,
		"convert": typeexpr.ConvertFunc,
		"env":     envFunction(cfg.Env),
	})
	maps.Copy(all, textFunctions())
	maps.Copy(all, hashFunctions())
	maps.Copy(all, networkFunctions())
	maps.Copy(all, fileFunctions(cfg, all))
	return all
}

// standardFunctions returns the functions that come from the cty libraries.
func standardFunctions() map[string]function.Function {
	return map[string]function.Function{
		"abs":                    stdlib.AbsoluteFunc,
		"ceil":                   stdlib.CeilFunc,
		"chomp":                  stdlib.ChompFunc,
		"chunklist":              stdlib.ChunklistFunc,
		"coalesce":               stdlib.CoalesceFunc,
		"coalescelist":           stdlib.CoalesceListFunc,
		"compact":                stdlib.CompactFunc,
		"concat":                 stdlib.ConcatFunc,
		"contains":               stdlib.ContainsFunc,
		"csvdecode":              stdlib.CSVDecodeFunc,
		"distinct":               stdlib.DistinctFunc,
		"element":                stdlib.ElementFunc,
		"flatten":                stdlib.FlattenFunc,
		"floor":                  stdlib.FloorFunc,
		"format":                 stdlib.FormatFunc,
		"formatdate":             stdlib.FormatDateFunc,
		"formatlist":             stdlib.FormatListFunc,
		"indent":                 stdlib.IndentFunc,
		"index":                  stdlib.IndexFunc,
		"join":                   stdlib.JoinFunc,
		"jsondecode":             stdlib.JSONDecodeFunc,
		"jsonencode":             stdlib.JSONEncodeFunc,
		"keys":                   stdlib.KeysFunc,
		"log":                    stdlib.LogFunc,
		"lookup":                 stdlib.LookupFunc,
		"lower":                  stdlib.LowerFunc,
		"max":                    stdlib.MaxFunc,
		"merge":                  stdlib.MergeFunc,
		"min":                    stdlib.MinFunc,
		"parseint":               stdlib.ParseIntFunc,
		"pow":                    stdlib.PowFunc,
		"range":                  stdlib.RangeFunc,
		"regex":                  stdlib.RegexFunc,
		"regexall":               stdlib.RegexAllFunc,
		"regex_replace":          stdlib.RegexReplaceFunc,
		"replace":                stdlib.ReplaceFunc,
		"reverse":                stdlib.ReverseListFunc,
		"setintersection":        stdlib.SetIntersectionFunc,
		"setproduct":             stdlib.SetProductFunc,
		"setsubtract":            stdlib.SetSubtractFunc,
		"setsymmetricdifference": stdlib.SetSymmetricDifferenceFunc,
		"setunion":               stdlib.SetUnionFunc,
		"signum":                 stdlib.SignumFunc,
		"slice":                  stdlib.SliceFunc,
		"sort":                   stdlib.SortFunc,
		"split":                  stdlib.SplitFunc,
		"strlen":                 stdlib.StrlenFunc,
		"strrev":                 stdlib.ReverseFunc,
		"substr":                 stdlib.SubstrFunc,
		"timeadd":                stdlib.TimeAddFunc,
		"title":                  stdlib.TitleFunc,
		"tobool":                 stdlib.MakeToFunc(cty.Bool),
		"tolist":                 stdlib.MakeToFunc(cty.List(cty.DynamicPseudoType)),
		"tomap":                  stdlib.MakeToFunc(cty.Map(cty.DynamicPseudoType)),
		"tonumber":               stdlib.MakeToFunc(cty.Number),
		"toset":                  stdlib.MakeToFunc(cty.Set(cty.DynamicPseudoType)),
		"tostring":               stdlib.MakeToFunc(cty.String),
		"trim":                   stdlib.TrimFunc,
		"trimprefix":             stdlib.TrimPrefixFunc,
		"trimspace":              stdlib.TrimSpaceFunc,
		"trimsuffix":             stdlib.TrimSuffixFunc,
		"upper":                  stdlib.UpperFunc,
		"values":                 stdlib.ValuesFunc,
		"yamldecode":             ctyyaml.YAMLDecodeFunc,
		"yamlencode":             ctyyaml.YAMLEncodeFunc,
		"zipmap":                 stdlib.ZipmapFunc,
	}
}

var errNoEnv = errors.New("environment variables can be read only on the command line: declare an input variable " +
	"instead")

// envFunction returns the env function, which looks up a name in environ and returns "" if it is unset. If environ is
// nil, the function fails.
func envFunction(environ []string) function.Function {
	return function.New(&function.Spec{
		Params: []function.Parameter{{Name: "name", Type: cty.String}},
		Type:   function.StaticReturnType(cty.String),
		Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
			for _, kv := range slices.Backward(environ) {
				if value, ok := strings.CutPrefix(kv, args[0].AsString()+"="); ok {
					return cty.StringVal(strings.ToValidUTF8(value, "�")), nil
				}
			}
			if environ == nil {
				return cty.UnknownVal(cty.String), errNoEnv
			}
			return cty.StringVal(""), nil
		},
	})
}
