//! An operator who switches authentication, a user's role and alarms on and off.

use std::rc::Rc;

use etcd_proto::alarm_request::AlarmAction;
use etcd_proto::{
    AlarmRequest, AlarmType, AuthUserGrantRoleRequest, AuthUserRevokeRoleRequest, User,
};
use futures::future::join;
use kv::Key;
use mvcc::{AuthChange, Command};
use rand::RngExt;
use seeds::pick;

use super::access::{ROOT, USER};
use super::clients::{ask, execute};
use crate::raft::api::TIMEOUT;
use crate::raft::coordination::pause;
use crate::raft::parameters::Span;
use crate::raft::world::World;

const THINK: Span = Span(20, 150);

/// Runs until it is aborted. After the period of faults it only clears alarms.
pub async fn operate(world: Rc<World>) {
    loop {
        pause(&world, THINK).await;
        let (has_users, alarm) = {
            let model = world.model.borrow();
            (model.access.has_users(), model.access.alarms.first().copied())
        };
        if let Some(alarm) = alarm.filter(|_| world.is_over() || world.random().random_bool(0.7)) {
            execute(&world, set_alarm(alarm, AlarmAction::Deactivate)).await;
        } else if world.is_over() {
            continue;
        } else if has_users {
            let command = draw_change(&world);
            join(execute(&world, command), write_without_a_user(&world)).await;
        } else {
            add_users(&world).await;
        }
    }
}

fn draw_change(world: &World) -> Command {
    let (random, role) = (&mut *world.random(), ROOT.to_owned());
    match random.random_range(0..10) {
        0..4 => AuthChange::SetEnabled(random.random_bool(0.7)).into(),
        4..7 => grant_root(USER),
        7 => AuthChange::RevokeRole(AuthUserRevokeRoleRequest { name: USER.into(), role }).into(),
        _ => {
            let alarm = *pick(random, &[AlarmType::Nospace, AlarmType::Corrupt]);
            set_alarm(alarm, AlarmAction::Activate)
        }
    }
}

fn grant_root(user: &str) -> Command {
    AuthChange::GrantRole(AuthUserGrantRoleRequest { user: user.into(), role: ROOT.into() }).into()
}

fn set_alarm(alarm: AlarmType, action: AlarmAction) -> Command {
    Command::Alarm(AlarmRequest { action: action.into(), member_id: 1, alarm: alarm.into() })
}

/// Each step may fail, and the model says when all have been applied.
async fn add_users(world: &World) {
    for name in [ROOT, USER] {
        let user = User { name: name.into(), ..User::default() };
        join(execute(world, AuthChange::AddUser(user).into()), execute(world, grant_root(name)))
            .await;
    }
}

/// A write of another API. With authentication, its member vouches for the login.
async fn write_without_a_user(world: &World) {
    let key = Key::try_from("unsigned").expect("a valid key");
    let command = kv::Command::Add(1);
    ask(world, async move |api| api.service.submit_within(key, command, TIMEOUT).await).await;
}
