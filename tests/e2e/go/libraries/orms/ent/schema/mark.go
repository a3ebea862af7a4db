package schema

import (
	"entgo.io/ent"
	"entgo.io/ent/schema/field"
)

type Mark struct{ ent.Schema }

func (Mark) Fields() []ent.Field {
	return []ent.Field{field.String("id").StorageKey("mark"), field.Int("program")}
}
