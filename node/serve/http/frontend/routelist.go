package frontend

// Endpoints returns the endpoints that the routes were made of, for documents. They are read-only.
func (r *Routes) Endpoints() []Endpoint { return r.all }
