// Package frameworks tests package httplock in echo and gin, with the recipes of docs/integrations.md. It is a module of its
// own, so that the frameworks are not among the dependencies of a program that imports redlock.
package frameworks
