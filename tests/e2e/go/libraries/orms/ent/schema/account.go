// Package schema describes the table accounts to ent.
package schema

import (
	"entgo.io/ent"
	"entgo.io/ent/schema/field"
)

type Account struct{ ent.Schema }

func (Account) Fields() []ent.Field {
	return []ent.Field{field.Int("id"), field.Int("balance")}
}
