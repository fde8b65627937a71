package main

import (
	"fmt"
	"go/types"
	"slices"
	"strings"
)

// declarations maps names such as "state.Job.ID" to their types, and those of constants also to their values.
type declarations map[string]string

// stableAPI is what other modules may rely on.
type stableAPI struct {
	declarations
	// internal has the types of internal packages. Other modules can use them, but cannot refer to them by name.
	internal map[string]bool
}

// exposure finds the module's types that a package exposes.
type exposure struct {
	root   *types.Package
	module map[*types.Package]bool
	types  map[*types.TypeName]bool
}

// loadStableAPI describes package api of the module in dir, and the module's other types that it exposes.
func loadStableAPI(dir string) (stableAPI, error) {
	packages, err := load(dir, "./api", false)
	if err != nil {
		return stableAPI{}, err
	}

	e := exposure{
		root:   packages[len(packages)-1].types,
		module: map[*types.Package]bool{},
		types:  map[*types.TypeName]bool{},
	}
	for _, p := range packages {
		e.module[p.types] = p.Module.Main
	}
	for _, obj := range exported(e.root) {
		e.expose(obj.Type())
	}

	api := stableAPI{declarations: declarations{}, internal: map[string]bool{}}
	for name := range e.types {
		e.describeType(api.declarations, name)
		api.internal[qualified(name)] = isInternal(name.Pkg())
	}
	for _, p := range packages {
		if p.Module.Main && !isInternal(p.types) {
			e.describePackage(api.declarations, p.types)
		}
	}
	return api, nil
}

func isInternal(pkg *types.Package) bool {
	return strings.Contains(pkg.Path(), "/internal/")
}

func qualified(obj types.Object) string {
	return obj.Pkg().Name() + "." + obj.Name()
}

func exported(pkg *types.Package) []types.Object {
	var objects []types.Object
	for _, name := range pkg.Scope().Names() {
		if obj := pkg.Scope().Lookup(name); obj.Exported() {
			objects = append(objects, obj)
		}
	}
	return objects
}

// expose adds the types in t, and those in their fields. It follows only the methods of the root package's types,
// because those of a row lead to the whole state machine.
func (e *exposure) expose(t types.Type) {
	for _, name := range e.namedIn(t) {
		// Only a server has a snapshot, although a helper of package api takes one.
		if e.types[name] || qualified(name) == "state.Snapshot" {
			continue
		}
		e.types[name] = true

		e.expose(name.Type().Underlying())
		if name.Pkg() == e.root {
			for _, method := range methods(name) {
				e.expose(method.Type())
			}
		}
	}
}

// namedIn returns the module's named types that t mentions outside unexported fields.
func (e *exposure) namedIn(t types.Type) []*types.TypeName {
	var names []*types.TypeName
	var parts []types.Type
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		if e.module[t.Obj().Pkg()] {
			names = append(names, t.Obj())
		}
		parts = slices.Collect(t.TypeArgs().Types())
	case *types.Map:
		parts = []types.Type{t.Key(), t.Elem()}
	case interface{ Elem() types.Type }:
		parts = []types.Type{t.Elem()}
	case *types.Signature:
		parts = []types.Type{t.Params(), t.Results()}
	case *types.Tuple:
		for v := range t.Variables() {
			parts = append(parts, v.Type())
		}
	case *types.Struct:
		for field := range t.Fields() {
			if field.Exported() || field.Embedded() {
				parts = append(parts, field.Type())
			}
		}
	case *types.Interface:
		for method := range t.Methods() {
			parts = append(parts, method.Type())
		}
	}

	for _, part := range parts {
		names = append(names, e.namedIn(part)...)
	}
	return names
}

// methods returns the exported methods of a type and of a pointer to it, including the promoted ones.
func methods(name *types.TypeName) []types.Object {
	var list []types.Object
	for method := range types.NewMethodSet(types.NewPointer(name.Type())).Methods() {
		if method.Obj().Exported() {
			list = append(list, method.Obj())
		}
	}
	return list
}

// describePackage adds the stable names of a package, except its defined types.
func (e *exposure) describePackage(api declarations, pkg *types.Package) {
	for _, obj := range exported(pkg) {
		if pkg != e.root && !e.accompanies(obj) {
			continue
		}

		switch obj := obj.(type) {
		case *types.Const:
			api[qualified(obj)] = typeText(obj.Type()) + " = " + obj.Val().ExactString()
		case *types.TypeName:
			if obj.IsAlias() {
				api[qualified(obj)] = "= " + typeText(types.Unalias(obj.Type()))
			}
		default:
			api[qualified(obj)] = typeText(obj.Type())
		}
	}
}

// accompanies reports whether programs need obj to use the exposed types: it is an alias or a constant of one, or a
// value for their string fields, such as state.ClientRunning.
func (e *exposure) accompanies(obj types.Object) bool {
	if _, isVariable := obj.(*types.Var); isVariable {
		return false
	}
	if named, ok := types.Unalias(obj.Type()).(*types.Named); ok {
		return e.types[named.Obj()]
	}
	return obj.Type() == types.Typ[types.UntypedString]
}

// describeType adds a type with its fields, and the methods that mention only exposed types.
func (e *exposure) describeType(api declarations, name *types.TypeName) {
	key := qualified(name)
	api[key] = typeText(name.Type().Underlying())
	if fields, ok := name.Type().Underlying().(*types.Struct); ok {
		api[key] = "struct"
		for field := range fields.Fields() {
			if field.Exported() || field.Embedded() {
				api[key+"."+field.Name()] = typeText(field.Type())
			}
		}
		if types.Comparable(fields) {
			api["comparing "+key+" with =="] = ""
		}
	}

	hidden := func(name *types.TypeName) bool { return !e.types[name] }
	onValue := types.NewMethodSet(name.Type())
	for _, method := range methods(name) {
		if slices.ContainsFunc(e.namedIn(method.Type()), hidden) {
			continue
		}
		api[key+"."+method.Name()] = typeText(method.Type())
		if onValue.Lookup(nil, method.Name()) != nil {
			api["calling "+key+"."+method.Name()+" on a value"] = ""
		}
	}
}

// typeText formats a type. It omits the names of a function's parameters, which no caller depends on.
func typeText(t types.Type) string {
	signature, ok := t.(*types.Signature)
	if !ok {
		return types.TypeString(t, (*types.Package).Name)
	}

	list := func(tuple *types.Tuple) string {
		var texts []string
		for v := range tuple.Variables() {
			texts = append(texts, typeText(v.Type()))
		}
		return strings.Join(texts, ", ")
	}
	params := list(signature.Params())
	if signature.Variadic() {
		params += "..."
	}
	return fmt.Sprintf("func(%s) (%s)", params, list(signature.Results()))
}
