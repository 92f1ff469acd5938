// Package repo holds the repository to its rules: the layout, the dependencies and the style.
package repo
