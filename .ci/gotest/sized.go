package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
)

// This file finds the tests that depend on TEST_SIZE. make test runs all of the others in full.

// sizeQuestion matches the functions of other packages that read TEST_SIZE.
var sizeQuestion = regexp.MustCompile(`^(testmain\.(Long|Short|Share|Release|ReleaseOnly|Soak)|releases\.(Each|Played))$`)

// mentions has the names that each declaration of a package's tests uses. Declarations with the same name, such as
// methods of two types, count as one. That can only make a test run again without need.
type mentions map[string][]string

// add reads the functions and variables of a file.
func (m mentions) add(path string, source []byte) error {
	file, err := parser.ParseFile(token.NewFileSet(), path, source, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	ast.Inspect(file, func(node ast.Node) bool {
		switch declared := node.(type) {
		case *ast.FuncDecl:
			m.note(declared.Name.Name, declared)
			return false
		case *ast.ValueSpec:
			for _, name := range declared.Names {
				m.note(name.Name, declared)
			}
		}
		return true
	})
	return nil
}

func (m mentions) note(name string, declaration ast.Node) {
	ast.Inspect(declaration, func(node ast.Node) bool {
		switch used := node.(type) {
		case *ast.Ident:
			m[name] = append(m[name], used.Name)
		case *ast.SelectorExpr:
			if pkg, isName := used.X.(*ast.Ident); isName {
				m[name] = append(m[name], pkg.Name+"."+used.Sel.Name)
			}
		}
		return true
	})
}

// asksForSize reports whether a test reads TEST_SIZE, itself or through anything that it mentions.
func (m mentions) asksForSize(test string) bool {
	seen := map[string]bool{test: true}
	for left := []string{test}; len(left) > 0; left = left[1:] {
		if sizeQuestion.MatchString(left[0]) {
			return true
		}
		for _, name := range m[left[0]] {
			if !seen[name] {
				seen[name] = true
				left = append(left, name)
			}
		}
	}
	return false
}
