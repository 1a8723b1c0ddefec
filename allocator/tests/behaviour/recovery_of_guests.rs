//! Tests of who may replace another tenant's claims and host blocks in a shared pool after a restore.

use allocator::state::RestoreOptions;
use ipam_types::access::{
    Bearer, CredentialSpec, Grant, PoolGrant, PresentedCredential, Role, TokenHash,
};

use crate::prelude::*;

const ADMIN_HASH: TokenHash = TokenHash([0; 32]);

fn guest_claim(tenant: &str, text: &str, cidr: &str) -> ClaimSpec {
    ClaimSpec {
        tenant: name(tenant),
        from: from_pool(&format!("{TENANT}/p")),
        ..claim_request(text, "p", cidr)
    }
}

fn recovered(tenant: &str, cidr: &str) -> ClaimSpec {
    ClaimSpec {
        recovery: true,
        ..guest_claim(tenant, "new", cidr)
    }
}

fn with_host_block(spec: ClaimSpec, host: &str) -> ClaimSpec {
    let block = NodeBlock {
        node: name(host),
        prefix_length: 29,
        blocks_max: 1,
        keep_empty_seconds: 60,
    };
    ClaimSpec {
        node_block: Some(Box::new(block)),
        ..spec
    }
}

/// A restored state with the shared pool `p`. The guest `victim` has a host block at .0/29, a claim at .100 and a
/// released block at .101. The pool's own tenant has .102, and the guest `guest` has .103.
fn restored_harness() -> StateHarness {
    let mut harness = StateHarness::new();
    for tenant in ["victim", "guest"] {
        harness.ok(tenant_spec(tenant));
    }
    harness.create_pool(PoolSpec {
        shared_with: Sharing::Everyone,
        ..with_lifecycle(root_pool_spec("p", "10.0.0.0/24"), grace_lifecycle(600))
    });
    harness.create_pool(root_pool_spec("q", "10.0.1.0/24"));
    harness.claim(with_host_block(guest_claim("victim", "pod", ""), "one"));
    harness.claim(guest_claim("victim", "held", "10.0.0.100/32"));
    harness.claim(guest_claim("victim", "gone", "10.0.0.101/32"));
    harness.ok(ClaimRelease {
        tenant: name("victim"),
        ..release_request("gone", None)
    });
    harness.claim(claim_request("own", "p", "10.0.0.102/32"));
    harness.claim(guest_claim("guest", "old", "10.0.0.103/32"));
    harness.state.restore(RestoreOptions {
        keep_tokens: false,
        random: 1,
        wall_ms: 2_000_000,
    });
    harness
}

/// Every kind of command with which `guest` could replace what another tenant has.
fn takeovers() -> Vec<Command> {
    let claim = |spec| Command::ClaimCreate(Box::new(spec));
    let mut pool = child_pool_spec("taken", "p", "10.0.0.100/32");
    pool.tenant = name("guest");
    if let PoolSource::Child { parent, .. } = &mut pool.source {
        parent.tenant = Some(name(TENANT));
    }
    let operation = Operation::CreateClaim(Box::new(recovered("guest", "10.0.0.100/32")));
    vec![
        claim(recovered("guest", "10.0.0.100/32")),
        claim(recovered("guest", "10.0.0.101/32")),
        claim(recovered("guest", "10.0.0.102/32")),
        claim(recovered("guest", "10.0.0.0/29")),
        claim(with_host_block(recovered("guest", "10.0.0.1/32"), "two")),
        claim(with_host_block(recovered("guest", "10.0.0.97/32"), "two")),
        Command::PoolRecover(Box::new(pool)),
        Command::Batch {
            tenant: name("guest"),
            atomic: true,
            operations: vec![operation],
        },
    ]
}

fn role(role: Role, tenant: &str) -> Grant {
    let tenant = Some(name(tenant));
    Grant::Role { role, tenant }
}

fn operator_of_pool(pool: &str) -> Grant {
    Grant::Pools(Box::new(PoolGrant {
        role: Role::Operator,
        tenant: name(TENANT),
        pools: [name(pool)].into(),
    }))
}

impl StateHarness {
    /// Enables access control if necessary, and returns the admin's credential.
    fn admin_credential(&mut self) -> PresentedCredential {
        self.ok(Command::AccessBegin { hash: ADMIN_HASH });
        let admin = self.state.credential_of(&Bearer::Token(ADMIN_HASH));
        PresentedCredential::new(admin.unwrap().id)
    }

    fn credential_with(&mut self, number: u8, grants: Vec<Grant>) -> PresentedCredential {
        let bearer = Bearer::Token(TokenHash([number; 32]));
        let spec = CredentialSpec {
            name: name(&format!("token-{number}")),
            bearer: bearer.clone(),
            grants,
            ends_at_ms: None,
        };
        let admin = self.admin_credential();
        self.ok((admin, Command::CredentialCreate(Box::new(spec))));
        PresentedCredential::new(self.state.credential_of(&bearer).unwrap().id)
    }

    /// Whether a dry run of the command replaces the holder. Otherwise it must find the address taken.
    fn replaces(&mut self, caller: Option<&PresentedCredential>, command: Command) -> bool {
        let request = TestCommand(command, caller.cloned());
        match self.state.dry_run(&envelope(request)).result {
            Ok(_) => true,
            Err(Rejection::AddressTaken { .. }) => false,
            Err(Rejection::BatchRefused { reasons, .. })
                if matches!(reasons[0], Rejection::AddressTaken { .. }) =>
            {
                false
            }
            Err(other) => panic!("{other:?}"),
        }
    }
}

#[test]
fn only_an_operator_of_the_pools_tenant_replaces_what_another_tenant_has() {
    let mut harness = restored_harness();
    let check = |harness: &mut StateHarness, caller: Option<&PresentedCredential>, expected| {
        for command in takeovers() {
            let text = format!("{caller:?}: {command:?}");
            assert_eq!(harness.replaces(caller, command), expected, "{text}");
        }
    };
    check(&mut harness, None, true);
    let admin = harness.admin_credential();
    check(&mut harness, Some(&admin), true);
    let own_role = role(Role::Operator, "guest");
    let guest = harness.credential_with(1, vec![own_role.clone()]);
    check(&mut harness, Some(&guest), false);
    let further_roles = rows![
        role(Role::User, TENANT) => false,
        role(Role::Operator, "victim") => false,
        operator_of_pool("q") => false,
        operator_of_pool("p") => true,
        role(Role::Operator, TENANT) => true,
    ];
    for (number, (grant, expected)) in (2..).zip(further_roles) {
        let both = harness.credential_with(number, vec![own_role.clone(), grant]);
        check(&mut harness, Some(&both), expected);
        let of_two_bindings = PresentedCredential {
            others: vec![both.id],
            ..guest.clone()
        };
        check(&mut harness, Some(&of_two_bindings), expected);
    }
}

#[test]
fn user_recovers_over_its_own_tenants_claims_only() {
    let mut harness = restored_harness();
    let roles = [TENANT, "guest", "victim"].map(|tenant| role(Role::User, tenant));
    let user = harness.credential_with(1, roles.into());
    let cases = rows![
        recovered("guest", "10.0.0.103/32") => true,
        recovered("guest", "10.0.0.200/32") => true,
        recovered("guest", "10.0.0.102/31") => false,
        recovered(TENANT, "10.0.0.102/32") => true,
        recovered(TENANT, "10.0.0.100/32") => false,
        with_host_block(recovered("victim", "10.0.0.1/32"), "two") => true,
    ];
    for (spec, expected) in cases {
        let (text, command) = (format!("{spec:?}"), Command::ClaimCreate(Box::new(spec)));
        assert_eq!(harness.replaces(Some(&user), command), expected, "{text}");
    }
}
