//! Short ways to declare use cases.

/// Declares use cases: the action, the input, the request that a function makes of it, and the output.
macro_rules! use_case {
    ($($(#[$doc:meta])* $name:ident: $action:ident, $input:ty => $parse:expr => $request:ty => $output:ty;)+) => {$(
        $(#[$doc])*
        pub(crate) struct $name;

        impl $crate::door::UseCase for $name {
            type Input = $input;
            type Request = $request;
            type Output = $output;

            const ACTION: $crate::authorize::Action = $crate::authorize::Action::$action;

            fn parse(input: $input, home: &types::Namespace) -> Result<$request, types::ApiError> {
                let parse: fn($input, &types::Namespace) -> Result<$request, types::ApiError> = $parse;
                parse(input, home)
            }
        }
    )+};
}

/// Makes writes of use cases whose answer says nothing but that it is done. A function plans the command, or none.
macro_rules! plain_write {
    ($($name:ident = $plan:expr;)+) => {$(
        impl $crate::door::Write for $name {
            fn plan(
                request: &$crate::authorize::Authorized<'_, Self::Request>,
                view: &$crate::door::View<'_>,
            ) -> Result<$crate::door::Plan<Self::Output>, types::ApiError> {
                let plan: fn(&Self::Request, &$crate::door::View<'_>) -> Result<Option<state::Command>, types::ApiError> = $plan;
                let done = || $crate::door::Plan::Answer(Default::default());
                Ok(plan(request, view)?.map_or_else(done, $crate::door::Plan::Propose))
            }

            fn output(applied: state::Applied, _: &Self::Request, _: &$crate::door::View<'_>) -> Option<Self::Output> {
                (applied == state::Applied::Noted).then(Default::default)
            }
        }
    )+};
}

/// Implements [`Target`](crate::authorize::Target) for requests without a resource.
macro_rules! no_resource {
    ($($command:ty),+) => {
        $(impl $crate::authorize::Target for $command {
            fn resource(&self) -> Option<&str> {
                None
            }

            fn object<'v>(&'v self, _: &'v $crate::door::View<'_>) -> $crate::authorize::Object<'v> {
                $crate::authorize::Object::Any
            }
        })+
    };
}

pub(crate) use {no_resource, plain_write, use_case};
