"""Single sign-on, through an OpenID Connect provider or the headers of a trusted reverse proxy."""
