"""A real OpenID Connect provider, django-oauth-toolkit. Usage: provider.py DIRECTORY REDIRECT_URI; prints its issuer."""

import sys
import time
from socketserver import ThreadingMixIn
from wsgiref.simple_server import WSGIServer, make_server

import django
from django.conf import settings
from jwcrypto import jwk

directory, redirect_uri = sys.argv[1:]
# Each user's password is their name.
GROUPS = {"dana": ["network", "staff"], "omar": ["<b>operators</b>"], "late": ["network"], "lent": ["network"]}
LOGIN_FORM = '<form method="post">{{ form }}<input type="hidden" name="next" value="{{ next }}">{% csrf_token %}<button>Log in'


class Server(ThreadingMixIn, WSGIServer):
    """Chromium opens connections that it does not use."""


server = make_server("127.0.0.1", 0, None, Server)
issuer = f"http://localhost:{server.server_port}"
settings.configure(
    SECRET_KEY="test",
    ALLOWED_HOSTS=["localhost"],
    ROOT_URLCONF=__name__,
    DATABASES={
        "default": {
            "ENGINE": "django.db.backends.sqlite3",
            "NAME": f"{directory}/db",
            "OPTIONS": {"init_command": "PRAGMA synchronous=0"},
        }
    },
    INSTALLED_APPS=["django.contrib.auth", "django.contrib.contenttypes", "django.contrib.sessions", "oauth2_provider"],
    MIDDLEWARE=[
        # It sets Cross-Origin-Opener-Policy, as many providers do.
        "django.middleware.security.SecurityMiddleware",
        "django.contrib.sessions.middleware.SessionMiddleware",
        "django.contrib.auth.middleware.AuthenticationMiddleware",
    ],
    TEMPLATES=[
        {
            "BACKEND": "django.template.backends.django.DjangoTemplates",
            "OPTIONS": {"loaders": [("django.template.loaders.locmem.Loader", {"registration/login.html": LOGIN_FORM})]},
        }
    ],
    PASSWORD_HASHERS=["django.contrib.auth.hashers.MD5PasswordHasher"],
    OAUTH2_PROVIDER={
        "OIDC_ENABLED": True,
        # The default is a minute, and a test keeps a code for several page loads.
        "AUTHORIZATION_CODE_EXPIRE_SECONDS": 3600,
        "COMPLIANT_BCP_RFC9700_AUTHZ_RESPONSE_ISS": True,
        "OIDC_ISS_ENDPOINT": issuer,
        "OIDC_RSA_PRIVATE_KEY": jwk.JWK.generate(kty="RSA", size=2048).export_to_pem(True, None).decode(),
        "OAUTH2_VALIDATOR_CLASS": f"{__name__}.Validator",
        "SCOPES": dict.fromkeys(["openid", "profile", "groups"], ""),
    },
)
django.setup()

from django.contrib.auth.models import User  # noqa: E402
from django.contrib.auth.views import LoginView  # noqa: E402
from django.core.management import call_command  # noqa: E402
from django.core.wsgi import get_wsgi_application  # noqa: E402
from django.urls import include, path  # noqa: E402
from oauth2_provider.models import Application  # noqa: E402
from oauth2_provider.oauth2_validators import OAuth2Validator  # noqa: E402


class Validator(OAuth2Validator):
    oidc_claim_scope = OAuth2Validator.oidc_claim_scope | {"groups": "groups"}

    def get_additional_claims(self, request):
        name = request.user.username
        return {"preferred_username": name, "name": f"{name.title()} Müller", "groups": GROUPS[name]}

    def get_id_token_dictionary(self, token, token_handler, request):
        claims, expiry = super().get_id_token_dictionary(token, token_handler, request)
        changes = {"late": {"exp": int(time.time()) - 60}, "lent": {"azp": "other"}, "dana": {"azp": "ipamd"}}
        return claims | changes.get(request.user.username, {}), expiry


urlpatterns = [path("accounts/login/", LoginView.as_view()), path("", include("oauth2_provider.urls"))]
call_command("migrate", verbosity=0)
for name in GROUPS:
    User.objects.create_user(name, password=name)
with open(f"{directory}/secret", encoding="utf-8-sig") as secret:
    Application.objects.create(
        client_id="ipamd",
        client_secret=secret.read().strip(),
        client_type="confidential",
        authorization_grant_type="authorization-code",
        redirect_uris=redirect_uri,
        algorithm="RS256",
        skip_authorization=True,
    )
server.set_app(get_wsgi_application())
print(issuer, flush=True)
server.serve_forever()
